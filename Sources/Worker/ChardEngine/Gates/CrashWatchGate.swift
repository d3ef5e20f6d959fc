import CeleryProtocol

/// Registers a run that is acknowledged early and may have followers. If its worker dies, the broker does not deliver
/// it again, so another worker notifies them.
struct CrashWatchGate: Gate {
    let flow: FlowState

    /// `UniqueGate` registers its runs together with their claims.
    func applies(to run: TaskRun) -> Bool { run.holds?.isShared == true && run.holds?.current.watch == nil }

    /// The entry to register for a run, or nil if the run needs none.
    static func watch(for run: TaskRun) -> String? {
        guard run.known.rules.delivery == .atMostOnce else { return nil }
        return WatchedRun(task: run.message.task, id: run.message.id, token: TaskID.make()).text
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let watch = Self.watch(for: run) else { return .pass }
        run.holds?.update { $0.watch = watch }
        try await flow.store?.watch(watch, in: run.delivery.lane.queue.name)
        return .pass
    }
}

/// A run that `CrashWatchGate` has registered, and its encoding in the store.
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
