import CeleryProtocol

/// Registers a run that is acknowledged early and may have followers. If its worker dies, the broker does not deliver it
/// again, so another worker notifies them.
struct CrashWatchGate: Gate {
    let flow: FlowState

    func applies(to run: TaskRun) -> Bool { run.holds?.isShared == true && run.known.rules.delivery == .atMostOnce }

    func check(_ run: TaskRun) async throws -> Verdict {
        let watch = WatchedRun(task: run.message.task, id: run.message.id, token: TaskID.make()).text
        run.holds?.update { $0.watch = watch }
        try await flow.store?.watch(watch, in: run.delivery.lane.queue.name)
        return .pass
    }
}

struct WatchedRun {
    var task: String
    var id: String
    var token: String

    var text: String { "\(token)\t\(task)\t\(id)" }
}

extension WatchedRun {
    init?(_ text: String) {
        let parts = text.split(separator: "\t", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 3 else { return nil }
        self.init(task: parts[1], id: parts[2], token: parts[0])
    }
}
