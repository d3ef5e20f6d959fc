/// Requests that wait for a transaction.
///
/// A process is in at most one of this engine's transactions at a time. That keeps its requests in order, and one
/// transaction never waits for the row locks of another.
struct RequestLine {
    /// Requests in one transaction.
    private static let batchSize = 500
    /// Concurrent transactions.
    static let lanes = 2

    /// Timers, which must not wait behind a backlog of reports.
    private var urgent: [ProcessRequest] = []
    private var waiting: [ProcessRequest] = []
    private var busy: Set<String> = []
    private var activeLanes = 0

    /// - Returns: Whether the caller must start a loop that calls `next` until it returns nil.
    mutating func add(_ request: ProcessRequest) -> Bool {
        if case .command(.look) = request.wish { urgent.append(request) } else { waiting.append(request) }
        guard activeLanes < Self.lanes, !busy.contains(request.key) else { return false }
        activeLanes += 1
        return true
    }

    /// - Parameter finished: The loop's previous batch.
    mutating func next(after finished: [ProcessRequest]) -> [ProcessRequest]? {
        for request in finished { busy.remove(request.key) }
        var batch: [ProcessRequest] = []
        Self.move(from: &urgent, to: &batch, except: busy)
        Self.move(from: &waiting, to: &batch, except: busy)
        guard !batch.isEmpty else {
            activeLanes -= 1
            return nil
        }
        for request in batch { busy.insert(request.key) }
        return batch
    }

    private static func move(
        from line: inout [ProcessRequest],
        to batch: inout [ProcessRequest],
        except busy: Set<String>
    ) {
        var blocked: [ProcessRequest] = []
        var end = 0
        while end < line.count, batch.count < batchSize {
            if busy.contains(line[end].key) { blocked.append(line[end]) } else { batch.append(line[end]) }
            end += 1
        }
        line.replaceSubrange(..<end, with: blocked)
    }
}
