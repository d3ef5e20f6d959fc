/// A partition's message that waits blocks all later ones. So it passes the gates again as soon as they may decide otherwise.
struct PartitionHeads: Sendable {
    let intake: Intake

    private var runners: RunnerPool { intake.parts.pool.runners }

    /// For a change of the pauses or rules, which `chard flow release` makes too.
    func reconsiderAll() {
        for (_, lane) in runners.read(\.partitionHeads) { runners.send(.reconsider(lane: lane)) }
    }

    /// Finds those that have expired, or were revoked or paused. Call it once a second.
    func look() async {
        let gates = intake.parts.gates
        for (entry, lane) in runners.read(\.partitionHeads) {
            guard let run = intake.slotlessRun(of: entry, lane: lane) else { continue }
            let verdict = await intake.verdict(of: [gates.admission, gates.pause], run)
            if !verdict.isPass { runners.send(.reconsider(lane: lane)) }
        }
    }
}
