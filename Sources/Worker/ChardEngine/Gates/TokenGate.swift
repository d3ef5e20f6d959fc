import CeleryProtocol
import Logging
import Synchronization

/// Starts only one of the copies that a repeated send or move has made. See `MessageToken`.
struct TokenGate: Gate {
    let tokens: MessageTokens
    let logger: Logger

    /// Broadcast tasks are skipped, because they must run on every worker.
    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        tokens.needsClaims && (run.message.hasToken || run.isRepeat || run.delivery.mayHaveCopy)
            && run.delivery.lane.queue.broadcast == nil
    }

    func check(_ run: TaskRun) async -> Verdict {
        // A lease's copy is identified by its fence. Its token may be claimed by a later copy of the stored message,
        // which was then dropped.
        if run.delivery.hold != nil, LeaseHeader(run.message) != nil { return .pass }
        run.state.withLock { $0.passed.hasClaimedToken = true }
        return await tokens.claim(run) ? .pass : discard(run)
    }

    /// Returns `discard` if another copy has started, and nil otherwise. Earlier gates call it before they change what
    /// other tasks depend on.
    func verdictIfCopy(_ run: TaskRun) async -> Verdict? {
        guard applies(to: run), LeaseHeader(run.message) == nil, await tokens.isDuplicate(run) else { return nil }
        return discard(run)
    }

    private func discard(_ run: TaskRun) -> Verdict {
        logger.info("Task \(run.message.label) was published twice; skipping the second message")
        return .discard
    }
}
