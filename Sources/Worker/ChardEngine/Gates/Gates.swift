/// All gates, in the order in which a message passes them.
final class Gates: Sendable {
    private let checksReplays: Bool
    private let attempt: AttemptGate
    let admission: AdmissionGate
    let pause: PauseGate
    let debounce: DebounceGate
    let unique: UniqueGate
    private let rates: RateLimits
    private let tokens: MessageTokens
    private let lastAttempt: LastAttemptGate
    /// The gates that a message passes before its task counts as running.
    let entry: [any Gate]
    /// The gates that it passes after that, so that the task can be terminated, and a redelivery can find it.
    let start: [any Gate]
    /// The replay gate, or nothing if replays are not checked.
    let replay: [any Gate]
    /// The entry gates that a message can pass before it has a slot.
    let withoutSlot: [any Gate]

    init(
        _ services: TaskServices,
        _ flow: FlowComponents,
        _ revocations: Revocations,
        _ leases: TaskLeases
    ) {
        let clock = services.clock
        let replay = ReplayGate(services.context)
        attempt = AttemptGate(results: services.celery.store, logger: services.logger)
        admission = AdmissionGate(revocations: revocations, clock: clock)
        let state = flow.state
        let keys = flow.keys
        let followers = flow.followers
        pause = PauseGate(flow: state, keys: keys, clock: clock)
        tokens = services.resources.tokens
        debounce = DebounceGate(
            flow: state,
            keys: keys,
            followers: followers,
            revocations: revocations,
            tokens: tokens,
            clock: clock
        )
        unique = UniqueGate(
            flow: state,
            keys: keys,
            followers: followers,
            revocations: revocations,
            tokens: tokens,
            running: services.runs.running,
            clock: clock
        )
        rates = flow.classifier.rates
        checksReplays = replay != nil
        lastAttempt = LastAttemptGate(services.runs)
        let server = ServerGate(celery: services.celery, clock: clock)

        self.replay = replay.map { [$0] } ?? []
        withoutSlot = self.replay + [admission, pause, debounce]
        entry =
            self.replay + [
                attempt,
                admission,
                StoredRevocationGate(services.resources, revocations),
                lastAttempt,
                server,
                pause,
                ThrottledGate(flow: state),
                debounce,
                unique,
                LineGate(lines: flow.lines, classifier: flow.classifier),
            ]

        let charges = ChargeGate(
            permits: flow.lines.permits,
            classifier: flow.classifier,
            starts: StartCounter(context: services.context)
        )
        start = [
            RecordGate(
                runs: services.runs,
                revocations: revocations,
                workflow: services.workflow,
                lastAttempt: lastAttempt
            ),
            charges,
            // This gate comes last, because it acknowledges the message.
            LeaseGate(leases: leases, charges: charges),
        ]
    }

    /// Whether any gate may apply to a run. It is false for most tasks, which then skip all gates.
    @inline(__always)
    func mayApply(to run: TaskRun) -> Bool {
        run.holds != nil || run.isRepeat || run.delivery.hold != nil || admission.applies(to: run)
            || rates.limit(of: run.known) != nil || attempt.applies(to: run) || checksReplays || tokens.applies(to: run)
            || lastAttempt.applies(to: run) || ServerNeeds.mayApply(to: run)
    }
}
