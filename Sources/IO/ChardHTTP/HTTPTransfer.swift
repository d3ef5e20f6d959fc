import Synchronization

/// Buffers one response between the thread of `HTTPMulti`, which writes, and the task that reads.
final class HTTPTransfer: Sendable {
    private struct State {
        var head: HTTPHead?
        /// Body bytes that were received but not read yet.
        var unread: [UInt8] = []
        var receivedCount = 0
        var isPaused = false
        /// The outcome, once the transfer has ended.
        var end: Result<Void, any Error>?
        /// Whether anything has changed since the task last checked.
        var hasChanged = false
        /// The task, while it waits for a change.
        var reader: CheckedContinuation<Void, Never>?
    }

    /// What the task takes from the buffer.
    private enum Chunk {
        /// Body bytes. If the transfer was paused, the engine must now resume it.
        case bytes([UInt8], wasPaused: Bool)
        case end
    }

    /// What the engine does after it has added bytes.
    enum Flow {
        case proceed
        /// The task has fallen behind, so reading pauses until the engine gets a `resume` command.
        case pause
        case stop
    }

    /// Above this many buffered bytes, the transfer pauses.
    private static let maxUnreadBytes = 256 << 10

    let call: HTTPCall
    private let state = Mutex(State())

    init(_ call: HTTPCall) { self.call = call }

    // MARK: The reading task

    /// Waits for the response's status and headers.
    func head() async throws -> HTTPHead {
        try await wait { state in
            if let head = state.head { return head }
            try state.end?.get()
            return nil
        }
    }

    /// Waits for body bytes, and returns all that are buffered. Returns nil at the end of the body.
    func next() async throws -> [UInt8]? {
        let chunk = try await wait { state -> Chunk? in
            if !state.unread.isEmpty {
                let wasPaused = exchange(&state.isPaused, with: false)
                return .bytes(exchange(&state.unread, with: []), wasPaused: wasPaused)
            }
            guard let end = state.end else { return nil }
            try end.get()
            return .end
        }
        guard case .bytes(let bytes, let wasPaused) = chunk else { return nil }
        if wasPaused { HTTPEngine.shared.post(.resume(self)) }
        return bytes
    }

    /// Waits until `poll` returns a value. It is called under the lock after each change.
    private func wait<Value: Sendable>(_ poll: (inout State) throws -> Value?) async throws -> Value {
        while true {
            // Otherwise a cancelled task would continue while data keeps arriving.
            try Task.checkCancellation()
            if let value = try state.withLock({ try poll(&$0) }) { return value }
            await withTaskCancellationHandler {
                await withCheckedContinuation(waitForChange)
            } onCancel: {
                finish(.failure(CancellationError()))
            }
        }
    }

    private func waitForChange(_ reader: CheckedContinuation<Void, Never>) {
        let hasChanged = state.withLock { state in
            if state.hasChanged {
                state.hasChanged = false
                return true
            }
            state.reader = reader
            return false
        }
        if hasChanged { reader.resume() }
    }

    // MARK: The engine's thread

    func begin(_ head: HTTPHead) { update { $0.head = head } }

    /// Buffers body bytes, up to the call's size limit.
    func add(_ bytes: UnsafeRawBufferPointer) -> Flow {
        update { state in
            guard state.end == nil else { return .stop }
            let remainingCapacity = call.maxBytes - state.receivedCount
            state.receivedCount += bytes.count
            guard bytes.count <= remainingCapacity || call.isCut else {
                state.end = .failure(HTTPCall.Failure.tooLarge)
                return .stop
            }

            state.unread.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes.prefix(remainingCapacity)))
            if call.isCut, bytes.count >= remainingCapacity {
                state.end = .success(())
                return .stop
            }
            guard !state.isPaused, state.unread.count >= Self.maxUnreadBytes else { return .proceed }
            state.isPaused = true
            return .pause
        }
    }

    /// Records the result. Buffered bytes stay readable, and only the first call counts.
    func finish(_ end: Result<Void, any Error>) {
        update { state in
            if state.end == nil { state.end = end }
        }
    }

    /// Changes the state, and wakes the task if it is waiting.
    private func update<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, reader) = state.withLock { state in
            let value = body(&state)
            let reader = exchange(&state.reader, with: nil)
            state.hasChanged = reader == nil
            return (value, reader)
        }
        reader?.resume()
        return value
    }
}
