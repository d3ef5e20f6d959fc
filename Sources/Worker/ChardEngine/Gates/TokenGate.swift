import CeleryProtocol
import Logging
import Synchronization

/// Starts only one of the copies that a repeated send or move has made. See `MessageToken`.
struct TokenGate: Gate {
    let tokens: MessageTokens
    let logger: Logger

    /// A broadcast runs on every worker.
    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        tokens.needsClaims && (run.message.hasToken || run.isRepeat) && run.delivery.lane.queue.broadcast == nil
    }

    func check(_ run: TaskRun) async -> Verdict {
        // The fence identifies a lease's copy. A later copy of the stored message may hold the claim, and have been dropped.
        if run.delivery.hold != nil, LeaseHeader(run.message) != nil { return .pass }
        run.state.withLock { $0.passed.hasClaimedToken = true }
        return await tokens.claim(run) ? .pass : discard(run)
    }

    /// For an earlier gate, before it changes what other tasks depend on. Nil unless another copy has started.
    func verdictIfCopy(_ run: TaskRun) async -> Verdict? {
        guard applies(to: run), LeaseHeader(run.message) == nil, await tokens.isDuplicate(run) else { return nil }
        return discard(run)
    }

    private func discard(_ run: TaskRun) -> Verdict {
        logger.info("Task \(run.message.label) was published twice; skipping the second message")
        return .discard
    }
}
