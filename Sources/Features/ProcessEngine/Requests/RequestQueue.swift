/// Requests that wait for a transaction.
///
/// A process is in at most one of this engine's transactions at a time. That keeps its requests in order, and one
/// transaction never waits for the row locks of another.
struct RequestQueue {
    /// The maximum number of requests in one transaction.
    private static let batchSize = 500
    /// The maximum number of concurrent transactions.
    static let concurrency = 2

    /// Timers, which must not wait behind a backlog of reports.
    private var urgent: [ProcessRequest] = []
    private var waiting: [ProcessRequest] = []
    /// The keys of the processes that are in a transaction.
    private var busy: Set<String> = []
    private var activeLoops = 0

    /// Adds a request.
    ///
    /// - Returns: Whether the caller must start a loop that calls `next` until it returns nil.
    mutating func add(_ request: ProcessRequest) -> Bool {
        if case .command(.fireTimers) = request.operation {
            urgent.append(request)
        } else {
            waiting.append(request)
        }

        guard activeLoops < Self.concurrency, !busy.contains(request.key) else { return false }
        activeLoops += 1
        return true
    }

    /// The requests for a loop's next transaction, or nil if the loop must end.
    ///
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

    /// Fills the batch from the front of `pending`, which keeps the requests of busy processes in their order.
    private static func move(
        from pending: inout [ProcessRequest],
        to batch: inout [ProcessRequest],
        except busy: Set<String>
    ) {
        var blocked: [ProcessRequest] = []
        var end = 0
        while end < pending.count, batch.count < batchSize {
            let request = pending[end]
            if busy.contains(request.key) {
                blocked.append(request)
            } else {
                batch.append(request)
            }
            end += 1
        }
        pending.replaceSubrange(..<end, with: blocked)
    }
}
