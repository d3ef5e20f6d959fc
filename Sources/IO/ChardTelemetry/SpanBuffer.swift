import Synchronization

/// Ended spans as they will be sent, up to a bound; what comes when it is full is dropped and counted.
final class SpanBuffer: Sendable {
    struct Batch: Sendable {
        /// Elements of `ScopeSpans.spans`.
        var bytes: [UInt8] = []
        var count = 0
    }

    private struct State {
        var full: [Batch] = []
        var open = ProtobufWriter()
        var openCount = 0
        /// Bytes of all batches, also of those that were taken and are not settled yet.
        var size = 0
        var dropped = 0

        var isEmpty: Bool { full.isEmpty && openCount == 0 }
    }

    private let limit: Int
    private let batchSize: Int
    private let state = Mutex(State())

    /// - Parameters:
    ///   - limit: Bytes that are kept at most.
    ///   - batchSize: Bytes after which another batch begins.
    init(limit: Int = 32 << 20, batchSize: Int = 1 << 20) {
        self.limit = limit
        self.batchSize = batchSize
    }

    /// Adds a span; true when it is the first of those that wait.
    func add(_ span: SpanRecord) -> Bool {
        state.withLock { state in
            guard state.size < limit else {
                state.dropped += 1
                return false
            }
            let isFirst = state.isEmpty
            let before = state.open.bytes.count
            span.write(into: &state.open)
            state.openCount += 1
            state.size += state.open.bytes.count - before
            if state.open.bytes.count >= batchSize { Self.close(&state) }
            return isFirst
        }
    }

    private static func close(_ state: inout State) {
        guard state.openCount > 0 else { return }
        state.full.append(Batch(bytes: state.open.bytes, count: state.openCount))
        state.open = ProtobufWriter()
        state.openCount = 0
    }

    var isEmpty: Bool { state.withLock { $0.isEmpty } }

    /// Takes all that waits. Its room is free when each batch has been settled.
    func take() -> [Batch] {
        state.withLock { state in
            Self.close(&state)
            defer { state.full = [] }
            return state.full
        }
    }

    /// The batch was sent, or given up.
    func settled(_ batch: Batch) { state.withLock { $0.size -= batch.bytes.count } }

    /// How many spans were dropped since it was last asked.
    func takeDropped() -> Int {
        state.withLock { state in
            defer { state.dropped = 0 }
            return state.dropped
        }
    }
}
