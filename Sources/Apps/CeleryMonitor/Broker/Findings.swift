import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardIO
import ChardMonitorModel
import Synchronization

/// Gathers what the sources say, and keeps the findings for a moment, so that many who look cost no more than one.
final class FindingsKeeper: Sendable {
    private struct State {
        var deadBefore: [String: Int] = [:]
        var deadGrown: [String: Double] = [:]
        var deadTime = 0.0
    }

    /// Findings of this age are found out anew; none older than the second is shown.
    private static let (age, oldest) = (Duration.seconds(4), Duration.seconds(10))
    private let found = Remembered<[Finding]>()
    private let state = Mutex(State())

    func findings(_ monitor: Monitor) async -> [Finding] {
        // What is asked here throws nothing.
        let found = try? await found.recent(age: Self.age, atMost: Self.oldest) {
            // The result is shared, so it does not belong to the page that happens to ask first.
            await FailFastScope.$current.withValue(nil) { FindingRules.findings(await self.situation(monitor)) }
        }
        return found ?? []
    }

    private func situation(_ monitor: Monitor) async -> Situation {
        var situation = Situation(now: monitor.now)
        situation.broker = monitor.broker.picture
        situation.services = monitor.services.agent == nil ? nil : monitor.services.picture
        situation.workers = monitor.fleet.workers
        situation.reports = monitor.inspector.known(age: 30)
        situation.surveyed = monitor.inspector.surveyed
        situation.refusal = monitor.inspector.refusal
        situation.paused = monitor.broker.paused.all
        situation.deadBefore = await deadLettersBefore(monitor, situation.now)
        situation.deadGrown = state.withLock { $0.deadGrown }
        situation.gaps = (try? await monitor.history.gaps(from: situation.now - 3600, to: situation.now)) ?? []
        return situation
    }

    private func deadLettersBefore(_ monitor: Monitor, _ now: Double) async -> [String: Int] {
        let known = state.withLock { now - $0.deadTime < 15 ? $0.deadBefore : nil }
        if let known { return known }
        var before: [String: Int] = [:]
        var grown: [String: Double] = [:]
        for queue in monitor.broker.picture.queues where queue.isDeadLetters {
            let samples = try? await monitor.history.depths(from: now - 600, to: now, step: 30, queue: queue.name)
            guard let first = samples?.first else { continue }
            before[queue.name] = first.ready
            // The end of the sample's 30 seconds.
            grown[queue.name] = samples?.first { $0.ready > first.ready }.map { $0.time + 30 }
        }
        state.withLock { [before, grown] state in
            state.deadGrown = grown
            state.deadBefore = before
            state.deadTime = now
        }
        return before
    }
}

/// Where the sources disagree now, the gravest first; of the last seconds.
func findings(_ monitor: Monitor) async -> [Finding] {
    let holds = monitor.pauseFindings + monitor.bottleneckFindings
    let causes = monitor.dependencies.all.compactMap(\.finding) + holds + monitor.work.findings
    let others =
        monitor.history.findings(monitor.settings, isRedis: monitor.broker.redis != nil)
        + (await monitor.broker.findings.findings(monitor))
    let all = (monitor.blindSpots + causes + others + FindingRules.doubts(monitor.doubts.current))
        .sorted { $0.severity > $1.severity }
    let commands = monitor.commands
    return all.map { finding in
        var finding = finding
        finding.advice = commands.completing(finding.advice)
        return finding
    }
}

extension Monitor {
    /// What the monitor cannot see.
    fileprivate var blindSpots: [Finding] {
        if let since = fleet.behindSince, now - since >= 10, history.problem == nil {
            let advice = "Its pages are out of date, and it judges no worker. Give it more CPU or a faster disk."
            return [Finding(severity: .warning, text: "The monitor has fallen behind.", advice: advice, since: since)]
        }
        let text = "The running tasks of \(FindingRules.list(work.unlisted)) are unknown."
        let advice = "They started unobserved, and the monitor gets no readable reply to inspect active."
        return work.unlisted.isEmpty ? [] : [Finding(severity: .note, text: text, advice: advice, link: "/workers")]
    }
}

extension History {
    /// What can't be written, and what was lost: figures are too low by that.
    fileprivate func findings(_ settings: MonitorSettings, isRedis: Bool) -> [Finding] {
        var findings: [Finding] = []
        if let problem {
            let patience = Format.duration(settings.eventPatience.totalSeconds)
            let advice =
                isRedis
                ? "Until this is fixed, events may be lost."
                : "Until this is fixed, events wait in the broker for up to \(patience) and are then lost."
            findings.append(Finding(severity: .critical, text: problem, advice: advice))
        }
        if dropped > 0 {
            findings.append(
                Finding(
                    severity: .warning,
                    text: "\(FindingRules.count(dropped, "event")) lost since this monitor started (unreadable or not "
                        + "stored)",
                    advice: "Counts are too low by that number. See the monitor's log."
                )
            )
        }
        return findings
    }
}
