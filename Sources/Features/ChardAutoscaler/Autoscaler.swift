import CeleryProtocol
import CeleryWorker
import ChardDocker
import Logging
import Synchronization

/// Lets Kubernetes Deployments or Swarm services follow the work in their queues (`autoscale:` in queues.yaml).
///
/// Any number of them may run; one leads and scales, the others wait for its lock. A look goes from the figures
/// (``ServiceSurvey``) over the rules (``ScalingNeed``) to a decision (``ScalingDecision``), which is told and carried out.
package final class Autoscaler: Sendable {
    /// What it does at this moment, for those who ask.
    struct Condition: Sendable {
        var standing = LeaderElection.Standing.waiting
        var isStopping = false
        /// What keeps it from reading or changing services; known of those that wait, too.
        var platformProblem: String?
        /// What keeps it from knowing the queues or the workers.
        var figuresProblem: String?
        var services: [ServiceState] = []
        /// By service and direction, since the process began.
        var changes: [String: [String: Int]] = [:]
        var refused: [String: Int] = [:]
        var clock = 0
    }

    let celery: Celery
    let settings: AutoscaleSettings
    let isDryRun: Bool
    let platform: any ScalingPlatform
    let logger: Logger
    let condition = Mutex(Condition())
    private let election: LeaderElection
    package let name = "autoscaler@\(Hostname.full)"
    /// Seconds between two status events, at most.
    static let statusInterval = 10.0
    /// Looks in a row without an answer of the engine, after which the lock is given up.
    private static let patience = 3

    /// - Parameters:
    ///   - isDryRun: It decides and tells, and changes nothing.
    ///   - isSingle: There is no other; keeps no lock.
    /// - Throws: `AutoscalerError`, or what keeps a client from being made.
    package init(_ celery: Celery, isDryRun: Bool = false, isSingle: Bool = false) throws {
        self.celery = celery
        logger = celery.logger
        settings = celery.configuration.section(AutoscaleSettings.self)
        self.isDryRun = isDryRun || settings.isDryRun
        guard !settings.services.isEmpty else { throw AutoscalerError.noServices }
        switch settings.platform {
        case .swarm: platform = SwarmPlatform(docker: try DockerClient(settings.docker, tls: settings.tls, proxy: settings.proxy))
        case .kubernetes: platform = KubernetesPlatform(client: try celery.configuration.kubernetes.client())
        }
        let shared =
            isSingle ? nil : try celery.leaderLock(settings.lock, prefix: settings.keyPrefix, ttl: settings.lockTTL, lease: settings.lease)
        guard let lock = isSingle ? SingleLeaderLock() : shared else { throw AutoscalerError.noLock }
        election = LeaderElection(
            lock: lock,
            ttl: settings.lockTTL,
            logger: logger,
            name: "autoscaler",
            deed: "is the leader",
            clock: celery.clock
        )
    }

    /// Goes on until the task is cancelled.
    package func run() async {
        let names = settings.services.map(\.name).joined(separator: ", ")
        logger.info("autoscaler: Watching \(names) at \(platform.address)\(isDryRun ? " (dry run, nothing is changed)" : "")")
        if celery.configuration.management.url == nil, !celery.configuration.broker.isRedis {
            let advice = "queue metrics are unavailable, so only CPU and memory are used"
            logger.warning("autoscaler: management.url (CHARD_MANAGEMENT_URL) is not set: \(advice)")
        }
        let standby = Task { await standBy() }
        await election.run { standing in
            condition.withLock { $0.standing = standing }
        } isFit: {
            condition.withLock { $0.platformProblem == nil }
        } lead: { keeper in
            await lead(keeper)
            condition.withLock { condition in
                condition.standing = .waiting
                condition.figuresProblem = nil
                condition.services = []
            }
        }
        standby.cancel()
        condition.withLock { $0.isStopping = true }
        logger.info("autoscaler: Stopped")
    }

    /// Returns also when its engine is away for longer: others may reach theirs.
    private func lead(_ keeper: LeaseKeeper) async {
        var term = AutoscalerTerm(self, keeper)
        var failures = 0
        while keeper.isHeld, !Task.isCancelled {
            await term.look()
            failures = condition.withLock { $0.platformProblem } == nil ? 0 : failures + 1
            guard failures < Self.patience else { return }
            try? await Task.sleep(for: .seconds(settings.interval))
        }
    }

    /// Asks the engine whether this one could lead, and tells monitors of those that wait as well.
    private func standBy() async {
        while !Task.isCancelled {
            if !isLeading {
                let problem = await engineProblem()
                guard !Task.isCancelled else { return }
                note(engineProblem: problem)
                await tellStatus()
            }
            try? await Task.sleep(for: .seconds(Self.statusInterval))
        }
    }

    private var isLeading: Bool {
        if case .leading = condition.withLock({ $0.standing }) { true } else { false }
    }

    private func engineProblem() async -> String? {
        do {
            _ = try await platform.workloads(named: settings.services.map(\.name))
            return nil
        } catch {
            return "\(error)"
        }
    }

    private func note(engineProblem problem: String?) {
        let isNews = condition.withLock { condition in
            // Who leads by now finds out by its looks.
            if case .leading = condition.standing { return false }
            defer { condition.platformProblem = problem }
            return (condition.platformProblem == nil) != (problem == nil)
        }
        guard isNews else { return }
        if let problem {
            logger.warning("autoscaler: \(problem); not requesting the lock until \(platform.title) is available")
        } else {
            logger.notice("autoscaler: \(platform.title) is available again; requesting the lock")
        }
    }
}

/// Why the autoscaler cannot start, or cannot drain a worker.
package enum AutoscalerError: Error, Sendable, CustomStringConvertible {
    case noServices
    case noLock
    case drainRejected(node: String, reason: String)

    package var description: String {
        switch self {
        case .noServices:
            "cannot start the autoscaler: no services are configured; add autoscale.services to queues.yaml, "
                + "e.g. {worker-inference: {queues: [inference], max: 10}}"
        case .noLock:
            "cannot start the autoscaler: no store is configured for its lock; set result_backend.url, or "
                + "autoscale.lock to consul or kubernetes, or use --no-lock if this is the only autoscaler"
        case .drainRejected(let node, let reason):
            "\(node) rejected the drain command: \(reason); add drain and undrain to control.allow"
        }
    }
}
