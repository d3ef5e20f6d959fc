import Synchronization

/// Buffers one response between the thread of `HTTPMulti`, which writes, and the task that reads.
final class HTTPTransfer: Sendable {
    private struct State {
        var head: HTTPHead?
        /// Body bytes that were received but not read yet.
        var unread: [UInt8] = []
        var total = 0
        var isHeld = false
        var end: Result<Void, any Error>?
        /// Whether anything has changed since the task last checked.
        var hasNews = false
        var reader: CheckedContinuation<Void, Never>?
    }

    enum Flow {
        case on
        /// The task has fallen behind, so reading pauses until the engine gets a resume order.
        case hold
        case stop
    }

    /// Above this many buffered bytes, the transfer pauses.
    private static let mostUnread = 256 << 10

    let call: HTTPCall
    private let state = Mutex(State())

    init(_ call: HTTPCall) { self.call = call }

    // MARK: The task

    func head() async throws -> HTTPHead {
        try await first { state in
            if let head = state.head { return head }
            try state.end?.get()
            return nil
        }
    }

    /// All body bytes that are buffered; nil at the end.
    func next() async throws -> [UInt8]? {
        let (bytes, wasHeld) = try await first { state -> ([UInt8], Bool)? in
            guard state.unread.isEmpty else {
                defer { (state.unread, state.isHeld) = ([], false) }
                return (state.unread, state.isHeld)
            }
            guard let end = state.end else { return nil }
            try end.get()
            return ([], false)
        }
        if wasHeld { HTTPEngine.shared.post(.resume(self)) }
        return bytes.isEmpty ? nil : bytes
    }

    /// Waits until `look` returns a value.
    private func first<Found: Sendable>(_ look: (inout State) throws -> Found?) async throws -> Found {
        while true {
            // Otherwise a cancelled task would continue while data keeps arriving.
            try Task.checkCancellation()
            if let found = try state.withLock({ try look(&$0) }) { return found }
            await withTaskCancellationHandler {
                await withCheckedContinuation(waitForNews)
            } onCancel: {
                finish(.failure(CancellationError()))
            }
        }
    }

    private func waitForNews(_ reader: CheckedContinuation<Void, Never>) {
        let hasNews = state.withLock { state in
            defer { state.hasNews = false }
            if !state.hasNews { state.reader = reader }
            return state.hasNews
        }
        if hasNews { reader.resume() }
    }

    // MARK: The thread

    func begin(_ head: HTTPHead) { change { $0.head = head } }

    func add(_ bytes: UnsafeRawBufferPointer) -> Flow {
        change { state in
            guard state.end == nil else { return .stop }
            let room = call.maxBytes - state.total
            state.total += bytes.count
            guard bytes.count <= room || call.isCut else {
                state.end = .failure(HTTPCall.Failure.tooLarge)
                return .stop
            }
            state.unread.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes.prefix(room)))
            if call.isCut, bytes.count >= room {
                state.end = .success(())
                return .stop
            }
            guard !state.isHeld, state.unread.count >= Self.mostUnread else { return .on }
            state.isHeld = true
            return .hold
        }
    }

    /// Records the result. Buffered bytes stay readable, and only the first call counts.
    func finish(_ end: Result<Void, any Error>) {
        change { state in
            if state.end == nil { state.end = end }
        }
    }

    private func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, reader) = state.withLock { state in
            let value = body(&state)
            defer { state.reader = nil }
            state.hasNews = state.reader == nil
            return (value, state.reader)
        }
        reader?.resume()
        return value
    }
}
