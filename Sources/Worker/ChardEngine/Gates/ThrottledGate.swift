/// Keeps an ordered task waiting for the rest of its `Throttled`. Its message is not sent again, so only the store can tell
/// the partition's next owner.
struct ThrottledGate: Gate {
    let flow: FlowState

    func applies(to run: TaskRun) -> Bool { run.isRepeat && run.delivery.lane.isPartition }

    /// Without the store, the task starts early, and can throw `Throttled` again.
    func check(_ run: TaskRun) async -> Verdict {
        guard let rest = try? await flow.store?.throttling(of: KeyedLine.delay(ofTask: run.message.id)), rest > .zero
        else { return .pass }
        return .wait(.here(rest))
    }
}
