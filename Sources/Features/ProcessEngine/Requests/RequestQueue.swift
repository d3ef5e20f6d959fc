/// Requests that wait for a transaction.
///
/// A process is in at most one of this engine's transactions at a time. That keeps its requests in order, and one
/// transaction never waits for the row locks of another.
struct RequestQueue {
    /// Requests in one transaction.
    private static let batchSize = 500
    /// Concurrent transactions.
    static let concurrency = 2

    /// Timers, which must not wait behind a backlog of reports.
    private var urgent: [ProcessRequest] = []
    private var waiting: [ProcessRequest] = []
    private var busy: Set<String> = []
    private var activeLoops = 0

    /// - Returns: Whether the caller must start a loop that calls `next` until it returns nil.
    mutating func add(_ request: ProcessRequest) -> Bool {
        if case .command(.look) = request.operation { urgent.append(request) } else { waiting.append(request) }
        guard activeLoops < Self.concurrency, !busy.contains(request.key) else { return false }
        activeLoops += 1
        return true
    }

    /// - Parameter finished: The loop's previous batch.
    mutating func next(after finished: [ProcessRequest]) -> [ProcessRequest]? {
        for request in finished { busy.remove(request.key) }
        var batch: [ProcessRequest] = []
        Self.move(from: &urgent, to: &batch, except: busy)
        Self.move(from: &waiting, to: &batch, except: busy)
        guard !batch.isEmpty else {
            activeLoops -= 1
            return nil
        }
        for request in batch { busy.insert(request.key) }
        return batch
    }

    private static func move(
        from pending: inout [ProcessRequest],
        to batch: inout [ProcessRequest],
        except busy: Set<String>
    ) {
        var blocked: [ProcessRequest] = []
        var end = 0
        while end < pending.count, batch.count < batchSize {
            if busy.contains(pending[end].key) { blocked.append(pending[end]) } else { batch.append(pending[end]) }
            end += 1
        }
        pending.replaceSubrange(..<end, with: blocked)
    }
}
