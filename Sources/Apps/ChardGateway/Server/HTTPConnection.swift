import NIOCore
import NIOHTTP1
import Synchronization

/// Serves the requests of one HTTP/1.1 connection, one after the other, and enforces the connection's limits and
/// timeouts.
///
/// It starts a task for each request, which reads the body and responds through an `Exchange`. All methods must be
/// called on the connection's event loop. `GatewayServer` explains why this is not Hummingbird.
final class HTTPConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = HTTPServerResponsePart

    private enum Timeout {
        /// The time between two requests. It is longer than that of common load balancers, so that they close first.
        static let idle = TimeAmount.seconds(75)
        /// The time for the headers of the first request, and for the body of each request.
        static let request = TimeAmount.seconds(30)
        /// The time in which a connection beyond `gateway.max_connections` must send a request to get its 503.
        static let overLimit = TimeAmount.seconds(2)
        /// The time in which the socket must take a response or an event.
        static let write = TimeAmount.seconds(120)
        /// How long the rest of a rejected body is read and discarded. Closing with unread input resets the
        /// connection, and the client may then lose the response.
        static let linger = TimeAmount.seconds(10)
        /// The longest silence of a stream, after which a comment keeps proxies from closing it.
        static let keepAlive = TimeAmount.seconds(15)
    }

    /// What happens to the body of a request as it arrives.
    private enum BodyState {
        /// The handler is not waiting for the body, so at most `readAhead` bytes are read.
        case buffering
        /// The handler is waiting for a body of at most `limit` bytes.
        case awaited(limit: Int, reader: CheckedContinuation<[UInt8], any Error>)
        /// The body cannot be delivered, and the rest of it is discarded.
        case failed(Problem)
    }

    private enum ResponseState: Equatable {
        case notStarted
        case started(closesConnection: Bool)
    }

    /// The request in progress.
    private struct Request {
        var head: HTTPRequestHead
        var waits: Waits?
        var body: [UInt8] = []
        var bodyState = BodyState.buffering
        /// Whether the whole request has been read from the socket.
        var isComplete = false
        var response = ResponseState.notStarted
    }

    /// The most bytes of a body that are read before the client is authenticated.
    private static let readAhead = 64 << 10

    private let set: ConnectionSet
    /// Nil once the connection is closed.
    private var context: ChannelHandlerContext?
    /// Nil while the connection is idle.
    private var request: Request?
    /// The parts of pipelined requests, which wait for the end of the current response.
    private var backlog = CircularBuffer<HTTPServerRequestPart>(initialCapacity: 1)
    /// Whether a read from the socket was held back, and must be resumed later.
    private var isReadHeld = false
    /// Whether the connection was accepted beyond `gateway.max_connections`.
    private var isOverLimit = false
    /// Whether the client has sent invalid HTTP, after which no further request can be parsed.
    private var hasBrokenInput = false
    /// When the timeout of the current step ends. Nil while a handler runs or a stream has nothing to write.
    private var deadline: NIODeadline?
    /// When the next comment of a stream is due. Nil unless the response is a stream.
    private var nextKeepAlive: NIODeadline?

    init(in set: ConnectionSet) { self.set = set }

    /// Whether a request is in progress and has been read completely, so that further input belongs to the next one.
    private var hasCompleteRequest: Bool { request?.isComplete ?? false }

    // MARK: Reading

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        isOverLimit = !set.insert(self)
        deadline = context.eventLoop.now + (isOverLimit ? Timeout.overLimit : Timeout.request)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        set.remove(self)
        interruptWait()
        failBody(Problem(.malformed, "the connection was closed before the body was complete"))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = unwrapInboundIn(data)
        if hasCompleteRequest {
            backlog.append(part)
        } else {
            receive(part)
        }
    }

    func read(context: ChannelHandlerContext) {
        if wantsInput {
            context.read()
        } else {
            isReadHeld = true
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The decoder reports all input that follows an error.
        if hasBrokenInput, error is ByteToMessageDecoderError { return }
        guard let error = error as? HTTPParserError, error != .invalidEOFState else {
            return context.close(promise: nil)
        }
        guard !hasBrokenInput else { return }
        hasBrokenInput = true

        let problem =
            error == .headerOverflow
            ? Problem(.headersTooLarge, "the request has more than 100 headers, or more than 32 KiB of them")
            : Problem(.malformed, "the request is not valid HTTP/1.1: \(error)")
        if request == nil {
            // The response needs a request to belong to, and the real one could not be parsed.
            request = Request(head: HTTPRequestHead(version: .http1_1, method: .GET, uri: "/"))
            reject(problem)
        } else {
            failBody(problem)
        }
    }

    /// Whether to read from the socket. Not reading bounds the memory of pipelined requests and unrequested bodies.
    private var wantsInput: Bool {
        guard backlog.isEmpty else { return false }
        guard let request, request.response == .notStarted else { return true }
        switch request.bodyState {
        case .awaited, .failed: return true
        case .buffering: return request.body.count <= Self.readAhead
        }
    }

    private func resumeReading() {
        guard isReadHeld, wantsInput else { return }
        isReadHeld = false
        context?.read()
    }

    private func receive(_ part: HTTPServerRequestPart) {
        switch part {
        case .head(let head):
            start(head)
        case .body(let buffer):
            guard request?.response == .notStarted else { return }
            if case .failed = request?.bodyState { return }
            request?.body.append(contentsOf: buffer.readableBytesView)
            deliverBody()
        case .end:
            request?.isComplete = true
            guard request?.response == .notStarted else { return }
            deadline = nil
            deliverBody()
        }
    }

    private func start(_ head: HTTPRequestHead) {
        guard let context else { return }
        request = Request(head: head)
        guard !isOverLimit else {
            let detail = "this replica has reached gateway.max_connections; try again"
            return reject(Problem(.unavailable, detail, retryAfter: .seconds(1)))
        }

        deadline = context.eventLoop.now + Timeout.request
        let exchange = Exchange(head, peer: context.remoteAddress, connection: self, executor: set.executor)
        request?.waits = exchange.waits
        if set.isDraining { interruptWait() }

        set.load.requests.add(1, ordering: .relaxed)
        Task(executorPreference: set.executor) { [set] in
            await set.respond(exchange)
            set.load.requests.subtract(1, ordering: .relaxed)
        }
    }

    /// Resumes `reader` with the whole body, or with a `Problem` as soon as the body cannot be delivered.
    func readBody(limit: Int, for reader: CheckedContinuation<[UInt8], any Error>) {
        guard let headers = request?.head.headers else { return reader.resume(throwing: CancellationError()) }
        if case .failed(let problem) = request?.bodyState { return reader.resume(throwing: problem) }

        request?.bodyState = .awaited(limit: limit, reader: reader)
        deliverBody()
        guard case .awaited = request?.bodyState else { return }

        if let length = headers.first(name: "Content-Length"), (Int(length) ?? .max) > limit {
            return failBody(Self.tooLarge(limit))
        }
        if headers.first(name: "Expect")?.lowercased() == "100-continue" {
            let head = HTTPResponseHead(version: .http1_1, status: .continue)
            context?.writeAndFlush(wrapOutboundOut(.head(head)), promise: nil)
        }
        resumeReading()
    }

    /// Resumes the handler if it is waiting for the body, and the body is complete or too large.
    private func deliverBody() {
        guard case .awaited(let limit, let reader) = request?.bodyState, let body = request?.body else { return }
        guard body.count <= limit else { return failBody(Self.tooLarge(limit)) }
        guard hasCompleteRequest else { return }

        request?.bodyState = .buffering
        request?.body = []
        reader.resume(returning: body)
    }

    private func failBody(_ problem: Problem) {
        guard let bodyState = request?.bodyState else { return }
        switch bodyState {
        case .awaited(_, let reader):
            discardBody(because: problem)
            reader.resume(throwing: problem)
        case .buffering, .failed:
            // A complete body stays readable.
            if !hasCompleteRequest { discardBody(because: problem) }
        }
    }

    private func discardBody(because problem: Problem) {
        request?.bodyState = .failed(problem)
        request?.body = []
    }

    private static func tooLarge(_ limit: Int) -> Problem {
        Problem(.tooLarge, "the body is larger than the client's limit of \(limit) bytes")
    }

    // MARK: Writing

    /// Responds to a request that no handler gets.
    private func reject(_ problem: Problem) {
        let id = RequestID.accepted(request?.head.headers.first(name: "X-Request-ID"))
        var reply = problem.reply(requestID: id)
        reply.headers.append(("X-Request-ID", id))
        begin(reply)
    }

    /// Writes a whole response, or the headers of a stream.
    func begin(_ reply: Reply) {
        guard let context, let head = request?.head else { return }
        let mustClose = !canStayOpen(after: head)
        let responseHead = responseHead(of: reply, to: head, closesConnection: mustClose)
        request?.body = []

        switch reply.body {
        case .bytes(let bytes):
            request?.response = .started(closesConnection: mustClose)
            context.write(wrapOutboundOut(.head(responseHead)), promise: nil)
            if !bytes.isEmpty, head.method != .HEAD {
                context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: bytes)))), promise: nil)
            }
            endResponse()
        case .events:
            // The end of a chunked body must not follow the response to HEAD on an open connection.
            request?.response = .started(closesConnection: mustClose || head.method == .HEAD)
            deadline = nil
            nextKeepAlive = context.eventLoop.now + Timeout.keepAlive
            context.writeAndFlush(wrapOutboundOut(.head(responseHead)), promise: nil)
        }
    }

    /// Whether the connection can serve another request after the current one.
    private func canStayOpen(after head: HTTPRequestHead) -> Bool {
        guard head.isKeepAlive, head.version == .http1_1 else { return false }
        guard hasCompleteRequest, !hasBrokenInput else { return false }
        return !set.load.isStopping.load(ordering: .relaxed)
    }

    private func responseHead(
        of reply: Reply,
        to request: HTTPRequestHead,
        closesConnection: Bool
    ) -> HTTPResponseHead {
        var fields = reply.headers
        fields.append(("Date", set.date))
        if let type = reply.contentType { fields.append(("Content-Type", type)) }
        if closesConnection { fields.append(("Connection", "close")) }
        if case .bytes(let bytes) = reply.body, reply.status != 204 {
            fields.append(("Content-Length", String(bytes.count)))
        }
        return HTTPResponseHead(
            version: request.version == .http1_0 ? .http1_0 : .http1_1,
            status: HTTPResponseStatus(statusCode: reply.status),
            headers: HTTPHeaders(fields)
        )
    }

    /// Writes one event of a stream. The promise succeeds when the socket has taken it.
    func write(event bytes: [UInt8], promise: EventLoopPromise<Void>) {
        guard let context else { return promise.fail(ChannelError.ioOnClosedChannel) }
        deadline = deadline ?? context.eventLoop.now + Timeout.write
        nextKeepAlive = context.eventLoop.now + Timeout.keepAlive
        promise.futureResult.assumeIsolated().whenSuccess { [self] in
            // If the stream has ended meanwhile, the deadline belongs to a later step.
            if nextKeepAlive != nil { deadline = nil }
        }
        context.writeAndFlush(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: bytes)))), promise: promise)
    }

    func endResponse() {
        guard let context else { return }
        nextKeepAlive = nil
        deadline = context.eventLoop.now + Timeout.write
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { [self] result in
            switch result {
            case .success: responseEnded()
            case .failure: close()
            }
        }
    }

    /// Closes the connection, or continues with the next request.
    private func responseEnded() {
        guard let context, let ended = request else { return }
        guard ended.isComplete else {
            deadline = context.eventLoop.now + Timeout.linger
            context.close(mode: .output, promise: nil)
            return resumeReading()
        }
        if ended.response == .started(closesConnection: true) || hasBrokenInput || set.isDraining { return close() }

        request = nil
        deadline = context.eventLoop.now + Timeout.idle
        while !hasCompleteRequest, let part = backlog.popFirst() {
            receive(part)
        }
        resumeReading()
    }

    // MARK: Ending

    /// Enforces the current timeout, and keeps a silent stream alive. `ConnectionSet` calls it once a second.
    func checkDeadlines(at now: NIODeadline) {
        guard let context else { return }
        if let deadline, deadline <= now {
            guard request?.response == .notStarted else { return close() }
            self.deadline = nil
            failBody(Problem(.requestTimeout, "the body did not arrive within 30 s"))
        } else if let nextKeepAlive, nextKeepAlive <= now {
            write(event: Array(":\n\n".utf8), promise: context.eventLoop.makePromise())
        }
    }

    /// Ends the long poll or the stream of the current request.
    func interruptWait() { request?.waits?.interrupt() }

    func closeIfIdle() {
        if request == nil { close() }
    }

    private func close() { context?.close(promise: nil) }
}
