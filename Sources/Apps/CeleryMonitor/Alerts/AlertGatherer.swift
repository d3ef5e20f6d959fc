import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDurableProcesses
import ChardHistory
import ChardMonitorModel
import ChardRedis
import Foundation
import ProcessEngine
import Synchronization

/// Asks the sources what the rules want to know. What fails is left out: then the rules of it change nothing.
final class AlertGatherer: Sendable {
    private struct State {
        var replicas = ReplicaMemory()
        var cache = CacheMemory()
        /// When it first looked.
        var began: Double?
    }

    private let state = Mutex(State())
    /// One at a time, and never longer than this.
    private static let timeout = Duration.seconds(3)

    func gather(_ monitor: Monitor, _ settings: AlertSettings, now: Double) async -> AlertInputs {
        func wants(_ rule: any AlertRule.Type) -> AlertRuleSettings? {
            settings.rules[rule.name].flatMap { $0.isEnabled ? $0 : nil }
        }
        var inputs = AlertInputs(now: now)
        inputs.began = state.withLock { state in
            let began = state.began ?? now
            state.began = began
            return began
        }
        inputs.broker = monitor.broker.picture
        inputs.held = monitor.holds.current
        inputs.hasManagement = monitor.broker.hasManagement
        inputs.isListening = monitor.fleet.isListening
        inputs.dependencies = monitor.dependencies.all
        inputs.workers = monitor.fleet.workers
        (inputs.work, inputs.commands) = (monitor.work.findings, monitor.commands)
        if wants(CertificateRule.self) != nil { inputs.certificates = monitor.certificates.stats }
        if wants(WorkerCPURule.self) != nil || wants(WorkerMemoryRule.self) != nil || wants(WorkerLostRule.self) != nil
            || wants(CertificateRule.self) != nil
        {
            inputs.reports = monitor.inspector.known(age: 30)
        }
        if let rule = wants(ErrorRateRule.self) {
            inputs.recent = await recent(monitor, now, rule)
        }
        if wants(DeadLettersRule.self) != nil { inputs.deadLetters = await deadLetters(monitor, inputs, now) }
        if wants(ScheduleRule.self) != nil { inputs.schedule = await schedule(monitor) }
        if wants(ServiceHealthRule.self) != nil {
            let wanted = monitor.celery.configuration.consul.discover.serviceNames
            inputs.services = ServiceHealthRule.watched(monitor.services.picture, wanted: wanted)
        }
        if wants(AutoscalerLimitRule.self) != nil { inputs.scaled = await scaled(monitor, now) }
        if let engine = monitor.processes {
            let gatherer = ProcessGatherer(
                engine: engine,
                dependencies: monitor.dependencies,
                shown: monitor.redacted(engine),
                now: now
            )
            if wants(StuckProcessRule.self) != nil { inputs.stuckProcesses = await gatherer.stuck() }
            if wants(ProcessDecisionRule.self) != nil { inputs.decisions = await gatherer.decisions() }
            func ended(_ status: ProcessState.Status, _ rule: any AlertRule.Type) async -> [AlertInputs.ProcessAtIssue]?
            {
                wants(rule) == nil ? nil : await gatherer.ended(status, for: settings.audiences(of: rule.name))
            }
            inputs.failedProcesses = await ended(.failed, ProcessFailedRule.self)
            inputs.completedProcesses = await ended(.completed, ProcessCompletedRule.self)
        }
        guard let client = monitor.celery.resultClient, !monitor.dependencies.isDown(.redis) else { return inputs }
        if wants(RedisLagRule.self) != nil { inputs.replicas = await replicas(client, now) }
        if let rule = wants(CacheHitsRule.self) { inputs.cache = await cache(monitor.celery.metrics, now, max(60, rule.hold)) }
        return inputs
    }

    private func recent(
        _ monitor: Monitor,
        _ now: Double,
        _ rule: AlertRuleSettings
    ) async -> AlertInputs.TaskCounts? {
        let from = now - ErrorRateRule.window(rule)
        guard let total = try? await monitor.history.total(from: from, to: now) else { return nil }
        var counts = AlertInputs.TaskCounts(succeeded: total.succeeded, failed: total.failed)
        // Which it is matters only when something is wrong.
        guard Double(total.failed) * 100 > rule.threshold * 0.9 * Double(total.succeeded + total.failed),
            let totals = try? await monitor.history.totals(from: from - 10, to: now, step: 10)
        else { return counts }
        let expected = await monitor.expectedFailures(among: totals, from: from - 10)
        let excused = min(total.failed, expected.values.reduce(0, +))
        (counts.succeeded, counts.failed) = (total.succeeded + excused, total.failed - excused)
        let failures = totals.map { (count: $0.bucket.failed - expected[$0.name, default: 0], name: $0.name) }
        if let worst = failures.max(by: <), worst.count > 0 { (counts.worstFailed, counts.worst) = (worst.0, worst.1) }
        return counts
    }

    private func deadLetters(
        _ monitor: Monitor,
        _ inputs: AlertInputs,
        _ now: Double
    ) async -> [String: [QueueSample]]? {
        var samples: [String: [QueueSample]] = [:]
        for name in inputs.broker.queues.filter(\.isDeadLetters).map(\.name).prefix(500) {
            let from = now - DeadLettersRule.window
            guard let found = try? await monitor.history.depths(from: from, to: now, step: 10, queue: name) else {
                return nil
            }
            samples[name] = found
        }
        return samples
    }

    private func schedule(_ monitor: Monitor) async -> [AlertInputs.ScheduledRun]? {
        // Without Redis nobody remembers a run.
        guard monitor.celery.configuration.resultBackend.url != nil else { return [] }
        guard let listing = try? await monitor.schedule().listing else { return nil }
        return listing.rows.filter(\.owner.isRecorded).map { row in
            .init(name: row.entry.name, next: row.next?.secondsSince1970, hasRun: row.last != nil)
        }
    }

    private func scaled(_ monitor: Monitor, _ now: Double) async -> AlertInputs.Scaled? {
        guard let leader = try? await monitor.history.autoscalers(now: now).first, leader.isLeader,
            leader.isAlive(at: now)
        else { return nil }
        var scaled = AlertInputs.Scaled(services: leader.services)
        let from = now - AutoscalerLimitRule.window
        for sample in (try? await monitor.history.replicas(from: from, to: from + 60, step: 60)) ?? []
        where scaled.waitingBefore[sample.service] == nil {
            scaled.waitingBefore[sample.service] = sample.waiting
        }
        return scaled
    }

    // MARK: Redis

    private func replicas(_ client: RedisClient, _ now: Double) async -> [AlertInputs.RedisReplica]? {
        let command = RedisCommand("INFO", "replication")
        guard let answers = try? await client.askAll(command, timeout: Self.timeout) else { return nil }
        let text = answers.compactMap(\.answer.text).joined(separator: "\n")
        return state.withLock { $0.replicas.update(text, now: now) }
    }

    private func cache(_ metrics: MetricStore, _ now: Double, _ window: Double) async -> AlertInputs.CacheCounts? {
        var totals: [Int] = []
        for name in ["requests", "local_hits", "redis_hits"] {
            let reading = try? await withTimeout(Self.timeout, "reading a metric") {
                try await metrics.read(service: "inference", name: name)
            }
            guard let total = reading?.total else { return nil }
            totals.append(total)
        }
        let (requests, local, stored) = (totals[0], totals[1], totals[2])
        return state.withLock { $0.cache.update(requests: requests, hits: local &+ stored, now: now, window: window) }
    }
}

extension Monitor {
    /// By task name, how many of these failures were exceptions in the task's `throws`.
    func expectedFailures(among totals: [(name: String, bucket: SeriesBucket)], from: Double) async -> [String: Int] {
        let names = Set(catalog.namesWithExpectedErrors)
        var counts: [String: Int] = [:]
        for (name, bucket) in totals where bucket.failed > 0 && names.contains(name) {
            guard let causes = try? await history.failures(ofName: name, from: from) else { continue }
            let others = causes.filter { !catalog.isExpected($0.exception, of: name) }.reduce(0) { $0 + $1.count }
            counts[name] = max(0, bucket.failed - others)
        }
        return counts
    }

    /// Evaluates the alert rules until it is cancelled.
    func watchAlerts() async {
        let gatherer = AlertGatherer()
        await alerts.run { now in
            // A server that hangs must not delay the alert about it.
            await FailFastScope.$current.withValue(FailFastScope(limit: .seconds(5))) {
                await gatherer.gather(self, alerts.settings, now: now)
            }
        }
    }
}
