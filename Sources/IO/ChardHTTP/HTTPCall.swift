import ChardIO
import Foundation

/// One HTTP request with a body, and the whole answer, within bounds.
package struct HTTPCall: Sendable {
    package var method: String
    package var url: String
    package var headers: [(name: String, value: String)]
    package var body: [UInt8]
    /// For all of it, from the connection to the last byte.
    package var timeout: Duration
    /// The largest answer that is read, unpacked.
    package var maxBytes: Int
    /// For the connection alone.
    package var connectTimeout = Duration.seconds(10)
    /// Whether a larger answer is cut off there instead of refused.
    package var isCut = false
    /// Whether a packed answer is unpacked.
    package var isUnpacked = true
    /// Whether it belongs to the trace of the task, if there is one.
    package var isTraced = true
    /// Whether redirects are followed, to http and https only. Otherwise headers with secrets reach nobody but the host
    /// that they were written for.
    package var followsRedirects = false
    /// The path of the socket that the server listens at; nil: host and port of `url`.
    package var socket: String?
    /// The IP address to connect to instead of looking up the host, for a caller that has checked the address.
    package var address: String?
    /// Whom to trust and who we are, for https; nil: the system's authorities.
    package var tls: TLSSettings?
    /// Nil connects directly, whatever the environment says.
    package var proxy: HTTPProxy?
    /// Called once there is a connection, just before the request is sent. It must not block.
    package var onSend: (@Sendable () -> Void)?

    package init(
        method: String,
        url: String,
        headers: [(name: String, value: String)],
        body: [UInt8],
        timeout: Duration,
        maxBytes: Int
    ) {
        self.method = method
        self.url = url
        self.headers = headers
        self.body = body
        self.timeout = timeout
        self.maxBytes = maxBytes
    }

    package struct Answer: Sendable {
        package var status: Int { head.status }
        package var reason: String { head.reason }
        package var retryAfter: String? { head.header("retry-after") }
        package var body: [UInt8]
        private let head: HTTPHead

        init(_ head: HTTPHead, body: [UInt8]) {
            self.head = head
            self.body = body
        }

        /// The first header of that name, in any case.
        package func header(_ name: String) -> String? { head.header(name) }
    }

    package enum Failure: Error, Sendable, Hashable {
        case timedOut
        case tooLarge
        /// No connection, or a broken one.
        case unreachable(String)
        case invalid(String)
    }

    /// Sends it; cancelled with the task.
    ///
    /// - Throws: `Failure`, or `CancellationError`.
    package func send() async throws -> Answer {
        try await guarded(silence: nil) { _ in
            try await exchange { head, transfer in try await whole(head, transfer) }
        }
    }

    /// Sends it and folds the body of a good answer into `initial`, as it comes; cancelled with the task.
    ///
    /// - Parameters:
    ///   - silence: The longest time without a byte.
    ///   - beginning: The longest wait for the first byte of the body; nil: `silence`.
    ///   - add: Called in order, for answers with a status from 200 to 299 only. The next bytes wait for it.
    /// - Returns: The answer; its body is empty where it was folded, else its beginning.
    /// - Throws: `Failure`, `CancellationError`, or what `add` throws.
    package func reduce<Value: Sendable>(
        into initial: Value,
        silence: Duration,
        beginning: Duration? = nil,
        _ add: @escaping @Sendable (inout Value, [UInt8]) async throws -> Void
    ) async throws -> (answer: Answer, value: Value) {
        try await guarded(silence: silence, beginning: beginning) { watch in
            try await exchange { head, transfer in
                if beginning == nil { watch.heard() }
                guard (200..<300).contains(head.status) else {
                    return (try await whole(head, transfer, upTo: Self.mostOfRefusal), initial)
                }
                var value = initial
                while let bytes = try await transfer.next() {
                    watch.heard()
                    try await add(&value, bytes)
                }
                return (Answer(head, body: []), value)
            }
        }
    }

    /// How much is read of an answer that says why there is none.
    private static let mostOfRefusal = 1 << 20

    private func whole(_ head: HTTPHead, _ transfer: HTTPTransfer, upTo limit: Int = .max) async throws -> Answer {
        var body: [UInt8] = []
        while body.count < limit, let bytes = try await transfer.next() { body += bytes }
        return Answer(head, body: body)
    }

    /// Runs `work` within the call's time.
    private func guarded<Value: Sendable>(
        silence: Duration?,
        beginning: Duration? = nil,
        _ work: @escaping @Sendable (HTTPWatch) async throws -> Value
    ) async throws -> Value {
        let watch = HTTPWatch(timeout: timeout, silence: silence, beginning: beginning)
        do {
            return try await watch.guarding { try await work(watch) }
        } catch {
            try Task.checkCancellation()
            throw error
        }
    }
}
