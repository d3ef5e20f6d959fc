/// All gates, in the order in which a message passes them.
final class Gates: Sendable {
    private let checksReplays: Bool
    private let attempt: AttemptGate
    private let admission: AdmissionGate
    private let rate: RateGate
    private let token: TokenGate
    private let lastAttempt: LastAttemptGate
    /// Before the task counts as running.
    let entry: [any Gate]
    /// After that, so that it can be terminated, and its twin can find it.
    let start: [any Gate]

    init(
        _ services: TaskServices,
        _ flow: FlowComponents,
        _ revocations: Revocations,
        _ rateLimits: RateLimits,
        _ held: HeldTasks,
        _ leases: TaskLeases
    ) {
        let (broker, clock, replay) = (services.broker, services.clock, ReplayGate(services.context))
        attempt = AttemptGate(results: services.celery.results, logger: services.logger)
        admission = AdmissionGate(revocations: revocations, clock: clock)
        rate = RateGate(limits: rateLimits, broker: broker, held: held, clock: clock)
        checksReplays = replay != nil
        token = TokenGate(tokens: services.resources.tokens, logger: services.logger)
        lastAttempt = LastAttemptGate(services.runs)
        let server = ServerGate(celery: services.celery, clock: clock)
        let first: [(any Gate)?] = [replay, attempt, admission, lastAttempt, server]
        entry = first.compactMap { $0 } + flow.gates(revocations, broker, clock) + [rate]
        start = [
            token,
            LeaseGate(leases: leases),
            RedeliveryGate(
                runs: services.runs,
                revocations: revocations,
                workflow: services.workflow,
                lastAttempt: lastAttempt
            ),
        ]
    }

    /// False for most tasks, which then skip all gates.
    @inline(__always)
    func mayApply(to run: TaskRun) -> Bool {
        run.holds != nil || run.isRepeat || run.delivery.hold != nil || admission.applies(to: run)
            || rate.applies(to: run) || attempt.applies(to: run) || checksReplays || token.applies(to: run)
            || lastAttempt.applies(to: run)
    }
}
