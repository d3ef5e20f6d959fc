/// Rechecks the waiting message at the head of each partition.
///
/// That message blocks all later ones, so it passes the gates again as soon as they may decide differently.
struct PartitionHeads: Sendable {
    let intake: Intake

    private var runners: RunnerPool { intake.parts.pool.runners }

    /// Rechecks all heads after a change of the pauses or rules, which includes `chard flow release`.
    func reconsiderAll() {
        for (_, queueIndex) in runners.read(\.partitionHeads) { runners.send(.reconsider(lane: queueIndex)) }
    }

    /// Rechecks the heads that have expired, or were revoked or paused. Call it once a second.
    func recheck() async {
        let gates = intake.parts.gates
        for (entry, queueIndex) in runners.read(\.partitionHeads) {
            guard let run = intake.slotlessRun(of: entry, lane: queueIndex) else { continue }
            switch await intake.check(run, against: [gates.admission, gates.pause]) {
            // A retry is already waiting for its ETA.
            case .pass, .wait(.until): break
            default: runners.send(.reconsider(lane: queueIndex))
            }
        }
    }
}
