/// Delays an ordered task for the rest of the time that it gave to `Throttled`. Its message is not sent again, so the
/// partition's next owner can only read that time from the store.
struct ThrottledGate: Gate {
    let flow: FlowState

    func applies(to run: TaskRun) -> Bool { run.isRepeat && run.delivery.lane.isPartition }

    /// Without the store, the task starts early, and can throw `Throttled` again.
    func check(_ run: TaskRun) async -> Verdict {
        let scope = KeyedLine.delay(ofTask: run.message.id)
        guard let remaining = try? await flow.store?.throttling(of: scope), remaining > .zero else { return .pass }
        return .wait(.here(remaining))
    }
}
