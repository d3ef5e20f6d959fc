/// All gates, in the order in which a message passes them.
final class Gates: Sendable {
    private let checksReplays: Bool
    private let attempt: AttemptGate
    private let admission: AdmissionGate
    private let rate: RateGate
    /// Before the task counts as running.
    let entry: [any Gate]
    /// After that, so that it can be terminated, and its twin can find it.
    let start: [any Gate]

    /// - Parameter flow: The gates that apply only to a run with holds.
    init(
        replay: ReplayGate?,
        attempt: AttemptGate,
        admission: AdmissionGate,
        flow: [any Gate],
        rate: RateGate,
        lease: LeaseGate,
        redelivery: Redelivery
    ) {
        self.attempt = attempt
        self.admission = admission
        self.rate = rate
        checksReplays = replay != nil
        let first: [(any Gate)?] = [replay, attempt, admission]
        entry = first.compactMap { $0 } + flow + [rate]
        start = [lease, redelivery]
    }

    /// False for most tasks, which then skip all gates.
    @inline(__always)
    func mayApply(to run: TaskRun) -> Bool {
        run.holds != nil || run.isRepeat || run.delivery.hold != nil || admission.applies(to: run)
            || rate.applies(to: run) || attempt.applies(to: run) || checksReplays
    }
}
