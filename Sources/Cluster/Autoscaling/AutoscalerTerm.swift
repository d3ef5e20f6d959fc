import CeleryProtocol
import CeleryWorker
import ChardDocker
import ChardIO
import Logging
import Synchronization

/// One term of leadership: looks, decides, and carries out what is due.
struct AutoscalerTerm {
    private let autoscaler: Autoscaler
    private let keeper: LeaseKeeper
    private var survey: ServiceSurvey
    private var histories: [String: ScalingHistory] = [:]
    /// What the log has said of a service last, without its numbers.
    private var said: [String: String] = [:]
    private var nextStatus = 0.0

    init(_ autoscaler: Autoscaler, _ keeper: LeaseKeeper) {
        self.autoscaler = autoscaler
        self.keeper = keeper
        survey = ServiceSurvey(autoscaler.celery, autoscaler.settings, autoscaler.docker)
    }

    mutating func look() async {
        let result = await survey.look()
        guard !Task.isCancelled else { return }
        note("docker", result.dockerProblem)
        note("figures", result.figuresProblem)
        autoscaler.condition.withLock { condition in
            condition.dockerProblem = result.dockerProblem
            condition.figuresProblem = result.figuresProblem
        }
        var (states, hasChanged) = ([ServiceState](), false)
        for service in autoscaler.settings.services {
            guard let (docker, sample) = result.services[service.name] else {
                let problem = result.dockerProblem ?? "the swarm has no replicated service with this name"
                if result.dockerProblem == nil { note(service.name, "\(service.name): \(problem)") }
                states.append(ServiceState(service: service, problem: problem))
                continue
            }
            let (decision, isChange) = await decide(service, docker, sample)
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
        _ docker: DockerService,
        _ sample: ServiceSample
    ) async -> (ScalingDecision, Bool) {
        let now = MonotonicTime.now.seconds
        var history = histories[service.name] ?? ScalingHistory(after: Self.lastChange(docker, sample, now: now))
        history.add(ScalingNeed(service, sample), sample, service.rules, now: now)
        let decision = ScalingDecision(service, sample, history, now: now)
        defer { histories[service.name] = history }
        guard decision.isDue else {
            explain(service, sample, decision)
            return (decision, false)
        }
        let outcome = autoscaler.isDryRun ? .applied : await apply(decision, to: docker)
        if outcome == .applied { history.changed(decision, sample, isDryRun: autoscaler.isDryRun, now: now) }
        if outcome == .overtaken { return (decision, false) }
        said[service.name] = nil
        await autoscaler.report(decision, of: service, sample, outcome)
        return (decision, true)
    }

    /// The engine knows when a service was last changed, but not what about it: the cooldown of a leader before us counts.
    private static func lastChange(
        _ docker: DockerService,
        _ sample: ServiceSample,
        now: Double
    ) -> ScalingHistory.Change? {
        guard let time = docker.updatedAt.flatMap({ Timestamp(iso: $0) }) else { return nil }
        let age = max(0, WallClock.seconds - time.secondsSince1970)
        return .init(time: now - age, from: sample.replicas, to: sample.replicas, isForeign: false)
    }

    /// Sets the number of replicas, if this is still the leader and nobody has changed the service meanwhile.
    private func apply(_ decision: ScalingDecision, to docker: DockerService) async -> Autoscaler.Outcome {
        var docker = docker
        do {
            for _ in 0..<3 {
                let left = keeper.lease.validUntil - .now
                guard keeper.isHeld, left > .milliseconds(100) else { return .overtaken }
                if try await autoscaler.docker.scale(docker, to: decision.wanted, within: left) { return .applied }
                guard let new = try await autoscaler.docker.services(named: [docker.name]).first,
                    new.replicas == docker.replicas, !new.isUpdating
                else { return .overtaken }
                docker = new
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
