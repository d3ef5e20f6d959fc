import CeleryWorker
import NIOCore
import NIOHTTP1

/// One request and the means to respond to it, for use from any task.
final class Exchange: Sendable {
    let head: RequestHead
    /// The query without its `?`. It is not percent-decoded.
    let query: Substring
    let waits: Waits
    private let connection: NIOLoopBound<HTTPConnection>
    private let executor: LoopExecutor

    /// The initializer must be called on the connection's event loop.
    init(_ head: HTTPRequestHead, peer: SocketAddress?, connection: HTTPConnection, executor: LoopExecutor) {
        let target = head.uri.utf8
        let questionMark = target.firstIndex(of: UInt8(ascii: "?"))
        self.head = RequestHead(
            id: RequestID.accepted(head.headers.first(name: "X-Request-ID")),
            method: head.method.rawValue,
            path: questionMark.map { String(Substring(target[..<$0])) } ?? head.uri,
            headers: head.headers,
            peer: peer
        )
        query = questionMark.map { Substring(target[target.index(after: $0)...]) } ?? ""
        waits = Waits(on: executor)
        self.connection = NIOLoopBound(connection, eventLoop: executor.loop)
        self.executor = executor
    }

    /// Reads the whole body.
    ///
    /// - Throws: `Problem` as soon as the body is known to be larger than `limit`, or if it does not arrive.
    func body(limit: Int) async throws -> [UInt8] {
        try await withCheckedThrowingContinuation { reader in
            executor.onLoop { [connection] in connection.value.readBody(limit: limit, for: reader) }
        }
    }

    /// Returns when the response is handed to the socket, or its stream has ended.
    ///
    /// - Throws: The error that ended a stream early. The client reconnects and resumes.
    func send(_ reply: Reply, access: Access) async throws {
        executor.onLoop { [connection] in connection.value.begin(reply) }
        guard case .events(let produce) = reply.body else { return }
        defer { executor.onLoop { [connection] in connection.value.endResponse() } }
        guard head.method != "HEAD" else { return }

        let stream = EventStream { [connection, executor] bytes in
            let written = executor.loop.makePromise(of: Void.self)
            executor.onLoop { connection.value.write(event: bytes, promise: written) }
            do {
                try await written.futureResult.get()
            } catch {
                // A failed write means that the client has left, which is not a failure of the gateway.
                throw CancellationError()
            }
        }
        try await waits.run(for: nil, of: head, access: access) { try await produce(stream) }
    }
}
