import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardKubernetes
import Logging
import Synchronization

/// One term of leadership: looks, decides, and carries out what is due.
struct AutoscalerTerm {
    private let autoscaler: Autoscaler
    private let keeper: LeaseKeeper
    private var survey: ServiceSurvey
    private var histories: [String: ScalingHistory] = [:]
    private var drainers: [String: PodDrainer] = [:]
    /// What the log has said of a service last, without its numbers.
    private var said: [String: String] = [:]
    private var nextStatus = 0.0

    init(_ autoscaler: Autoscaler, _ keeper: LeaseKeeper) {
        self.autoscaler = autoscaler
        self.keeper = keeper
        survey = ServiceSurvey(autoscaler.celery, autoscaler.settings, autoscaler.platform)
    }

    mutating func look() async {
        let result = await survey.look()
        guard !Task.isCancelled else { return }
        note(autoscaler.platform.title.lowercased(), result.platformProblem)
        note("figures", result.figuresProblem)
        autoscaler.condition.withLock { condition in
            condition.platformProblem = result.platformProblem
            condition.figuresProblem = result.figuresProblem
        }
        var (states, hasChanged) = ([ServiceState](), false)
        for service in autoscaler.settings.services {
            guard let (workload, sample) = result.services[service.name] else {
                let problem = result.platformProblem ?? autoscaler.platform.missingService
                if result.platformProblem == nil { note(service.name, "\(service.name): \(problem)") }
                states.append(ServiceState(service: service, problem: problem))
                continue
            }
            let (decision, isChange) = await decide(service, workload, sample)
            hasChanged = hasChanged || isChange
            states.append(ServiceState(service: service, sample: sample, decision: decision))
        }
        autoscaler.condition.withLock { $0.services = states }
        let now = MonotonicTime.now.seconds
        guard hasChanged || now >= nextStatus else { return }
        nextStatus = now + Autoscaler.statusInterval - autoscaler.settings.interval / 2
        await autoscaler.tellStatus()
    }

    /// - Returns: What was decided, and whether it has led to anything.
    private mutating func decide(
        _ service: AutoscaleSettings.Service,
        _ workload: Workload,
        _ sample: ServiceSample
    ) async -> (ScalingDecision, Bool) {
        let now = MonotonicTime.now.seconds
        var history = histories[service.name] ?? ScalingHistory(after: Self.lastChange(workload, sample, now: now))
        let need = ScalingNeed(service, sample)
        history.add(need, sample, service.rules, now: now)
        var decision = ScalingDecision(service, sample, history, now: now)
        defer { histories[service.name] = history }
        let goal = decision.wanted
        // A look without metrics is no reason to resume drained workers. If it stays that way, their drains expire.
        let isBlind = if case .unknown = need.fewest { !decision.isDue } else { false }
        if let pods = workload.pods, sample.canDrain, !isBlind, !autoscaler.isDryRun, keeper.isHeld {
            await drain(pods, of: service, &decision, now: now)
        }
        guard decision.isDue, decision.wanted != sample.replicas else {
            explain(service, sample, decision)
            return (decision, false)
        }
        let outcome = autoscaler.isDryRun ? .applied : await apply(decision, to: workload)
        if outcome == .applied, decision.wanted != goal {
            history.partlyShrunk(to: decision.wanted)
        } else if outcome == .applied {
            history.changed(decision, sample, isDryRun: autoscaler.isDryRun, now: now)
        }
        if outcome == .overtaken { return (decision, false) }
        said[service.name] = nil
        await autoscaler.report(decision, of: service, sample, outcome)
        return (decision, true)
    }

    /// Drains the surplus pods, resumes those that are needed again, and limits a scale-down to the pods that are idle.
    private mutating func drain(
        _ pods: PodSet,
        of service: AutoscaleSettings.Service,
        _ decision: inout ScalingDecision,
        now: Double
    ) async {
        let replicas = pods.deployment.replicas
        let wanted = decision.isDue ? min(decision.wanted, replicas) : replicas
        var drainer = drainers[service.name] ?? PodDrainer(autoscaler.celery, interval: autoscaler.settings.interval)
        defer { drainers[service.name] = drainer }
        do {
            let progress = try await drainer.step(pods, wanted: wanted, interrupts: service.rules.interruptsTasks, now: now)
            guard wanted < replicas else { return }
            decision.wanted = progress.replicas
            if progress.draining > 0 { decision.reason += "; draining \(ScalingNeed.replicas(progress.draining))" }
        } catch {
            if wanted < replicas { decision.wanted = replicas }
            decision.reason += "; cannot drain or resume workers: \(error)"
            autoscaler.condition.withLock { $0.figuresProblem = "cannot drain the workers of \(service.name): \(error)" }
        }
    }

    /// The platform knows when a service was last changed, but not how. A previous leader's cooldown still applies.
    private static func lastChange(_ workload: Workload, _ sample: ServiceSample, now: Double) -> ScalingHistory.Change? {
        guard let time = workload.updatedAt.flatMap({ Timestamp(iso: $0) }) else { return nil }
        let age = max(0, WallClock.seconds - time.secondsSince1970)
        return .init(time: now - age, from: sample.replicas, to: sample.replicas, isForeign: false)
    }

    /// Sets the number of replicas, if this is still the leader and nobody has changed the service meanwhile.
    private func apply(_ decision: ScalingDecision, to workload: Workload) async -> Autoscaler.Outcome {
        var workload = workload
        do {
            for _ in 0..<3 {
                let left = keeper.lease.validUntil - .now
                guard keeper.isHeld, left > .milliseconds(100) else { return .overtaken }
                if try await workload.scale(decision.wanted, left) { return .applied }
                // The pods have probably changed, so the next look must decide again which of them can go.
                if workload.pods != nil, decision.wanted < workload.replicas { return .overtaken }
                guard let new = try await autoscaler.platform.workloads(named: [workload.name]).first,
                    new.replicas == workload.replicas, new.update == nil
                else { return .overtaken }
                workload = new
            }
            return .failed("another client keeps updating the service")
        } catch {
            return .failed("\(error)")
        }
    }

    // MARK: Saying it

    /// Why nothing is changed, when that is not what was said last.
    private mutating func explain(
        _ service: AutoscaleSettings.Service,
        _ sample: ServiceSample,
        _ decision: ScalingDecision
    ) {
        let kind = decision.reason.filter { !$0.isNumber && $0 != "." }
        guard said[service.name] != kind else { return }
        said[service.name] = kind
        let left = decision.cooldown > 0 ? "; in \(ScalingNeed.text(decision.cooldown)) s" : ""
        autoscaler.logger.info("autoscaler: \(service.name) stays at \(sample.replicas): \(decision.reason)\(left)")
    }

    /// Says once that something is wrong, and once that it is over.
    private mutating func note(_ subject: String, _ problem: String?) {
        guard said[subject] != problem else { return }
        if let problem {
            autoscaler.logger.warning("autoscaler: \(problem); scaling down is suspended")
        } else {
            autoscaler.logger.notice("autoscaler: \(subject): all metrics are available again")
        }
        said[subject] = problem
    }
}
