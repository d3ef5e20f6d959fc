import NIOCore
import NIOHTTP1
import Synchronization

/// Serves the requests of one HTTP/1.1 connection, one after the other.
///
/// It uses NIO directly: an open request then needs no task per connection, and a body can be rejected before it is read.
final class HTTPConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = HTTPServerResponsePart

    private enum Timeout {
        /// Longer than that of common load balancers, so that they close first.
        static let idle = TimeAmount.seconds(75)
        /// For the first request's headers, and for each body.
        static let request = TimeAmount.seconds(30)
        static let write = TimeAmount.seconds(120)
        /// Closing with unread input resets the connection, and the client may lose the response.
        static let linger = TimeAmount.seconds(10)
        static let keepAlive = TimeAmount.seconds(15)
    }

    private struct Request {
        var head: HTTPRequestHead
        var waits: Waits?
        var body: [UInt8] = []
        var isComplete = false
        /// Set while the handler waits for the body.
        var reader: (limit: Int, continuation: CheckedContinuation<[UInt8], any Error>)?
        /// Why the body will not arrive.
        var failure: Problem?
        var isAnswered = false
        var closes = false
    }

    /// The most bytes that are read before the client is authenticated.
    private static let readAhead = 64 << 10

    private let set: ConnectionSet
    private var context: ChannelHandlerContext?
    private var request: Request?
    /// Pipelined requests.
    private var backlog = CircularBuffer<HTTPServerRequestPart>(initialCapacity: 1)
    private var isReadHeld = false
    private var isOverLimit = false
    private var hasBrokenInput = false
    private var deadline: NIODeadline?
    private var nextKeepAlive: NIODeadline?

    init(in set: ConnectionSet) { self.set = set }

    // MARK: Reading

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        isOverLimit = !set.insert(self)
        deadline = context.eventLoop.now + (isOverLimit ? .seconds(2) : Timeout.request)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        set.remove(self)
        interruptWait()
        failBody(Problem(.malformed, "the connection was closed before the body was complete"))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = unwrapInboundIn(data)
        if request?.isComplete == true { backlog.append(part) } else { receive(part) }
    }

    func read(context: ChannelHandlerContext) {
        if wantsInput { context.read() } else { isReadHeld = true }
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
        guard request == nil else { return failBody(problem) }
        request = Request(head: HTTPRequestHead(version: .http1_1, method: .GET, uri: "/"))
        reject(problem)
    }

    private var wantsInput: Bool {
        guard backlog.isEmpty else { return false }
        guard let request, request.reader == nil, !request.isAnswered else { return true }
        return request.body.count <= Self.readAhead
    }

    private func resumeReading() {
        guard isReadHeld, wantsInput else { return }
        isReadHeld = false
        context?.read()
    }

    private func receive(_ part: HTTPServerRequestPart) {
        switch part {
        case .head(let head): start(head)
        case .body(let buffer):
            guard request?.isAnswered == false, request?.failure == nil else { return }
            request?.body.append(contentsOf: buffer.readableBytesView)
            deliverBody()
        case .end:
            request?.isComplete = true
            guard request?.isAnswered == false else { return }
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

    func readBody(limit: Int, for reader: CheckedContinuation<[UInt8], any Error>) {
        guard let headers = request?.head.headers else { return reader.resume(throwing: CancellationError()) }
        request?.reader = (limit, reader)
        if let failure = request?.failure { return failBody(failure) }
        deliverBody()
        guard request?.reader != nil else { return }
        if let length = headers.first(name: "Content-Length"), Int(length) ?? .max > limit {
            return failBody(Self.tooLarge(limit))
        }
        if headers.first(name: "Expect")?.lowercased() == "100-continue" {
            let head = HTTPResponseHead(version: .http1_1, status: .continue)
            context?.writeAndFlush(wrapOutboundOut(.head(head)), promise: nil)
        }
        resumeReading()
    }

    private func deliverBody() {
        guard let reader = request?.reader, let count = request?.body.count else { return }
        guard count <= reader.limit else { return failBody(Self.tooLarge(reader.limit)) }
        guard request?.isComplete == true, let body = request?.body else { return }
        request?.reader = nil
        request?.body = []
        reader.continuation.resume(returning: body)
    }

    private func failBody(_ problem: Problem) {
        // A complete body stays readable.
        guard request?.isComplete == false || request?.reader != nil else { return }
        let reader = request?.reader
        request?.reader = nil
        request?.body = []
        request?.failure = problem
        reader?.continuation.resume(throwing: problem)
    }

    private static func tooLarge(_ limit: Int) -> Problem {
        Problem(.tooLarge, "the body is larger than the client's limit of \(limit) bytes")
    }

    // MARK: Writing

    private func reject(_ problem: Problem) {
        let id = RequestID.accepted(request?.head.headers.first(name: "X-Request-ID"))
        var reply = problem.reply(requestID: id)
        reply.headers.append(("X-Request-ID", id))
        begin(reply)
    }

    /// Writes a whole response, or the headers of a stream.
    func begin(_ reply: Reply) {
        guard let context, let head = request?.head else { return }
        let closes =
            !head.isKeepAlive || head.version != .http1_1 || request?.isComplete == false || hasBrokenInput
            || set.load.isStopping.load(ordering: .relaxed)
        request?.isAnswered = true
        request?.closes = closes
        request?.body = []
        var fields = reply.headers
        fields.append(("Date", set.date))
        if let type = reply.contentType { fields.append(("Content-Type", type)) }
        if closes { fields.append(("Connection", "close")) }
        if case .bytes(let bytes) = reply.body, reply.status != 204 {
            fields.append(("Content-Length", String(bytes.count)))
        }
        let response = HTTPResponseHead(
            version: head.version == .http1_0 ? .http1_0 : .http1_1,
            status: HTTPResponseStatus(statusCode: reply.status),
            headers: HTTPHeaders(fields)
        )
        guard case .bytes(let bytes) = reply.body else {
            deadline = nil
            nextKeepAlive = context.eventLoop.now + Timeout.keepAlive
            // The end of a chunked body must not follow the response to HEAD on an open connection.
            if head.method == .HEAD { request?.closes = true }
            return context.writeAndFlush(wrapOutboundOut(.head(response)), promise: nil)
        }
        context.write(wrapOutboundOut(.head(response)), promise: nil)
        if !bytes.isEmpty, head.method != .HEAD {
            context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: bytes)))), promise: nil)
        }
        endResponse()
    }

    func write(event bytes: [UInt8], promise: EventLoopPromise<Void>) {
        guard let context else { return promise.fail(ChannelError.ioOnClosedChannel) }
        deadline = deadline ?? context.eventLoop.now + Timeout.write
        nextKeepAlive = context.eventLoop.now + Timeout.keepAlive
        promise.futureResult.assumeIsolated().whenSuccess { [self] in if nextKeepAlive != nil { deadline = nil } }
        context.writeAndFlush(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: bytes)))), promise: promise)
    }

    func endResponse() {
        guard let context else { return }
        nextKeepAlive = nil
        deadline = context.eventLoop.now + Timeout.write
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { [self] result in
            if case .success = result { responseEnded() } else { close() }
        }
    }

    private func responseEnded() {
        guard let context, let ended = request else { return }
        guard ended.isComplete else {
            deadline = context.eventLoop.now + Timeout.linger
            context.close(mode: .output, promise: nil)
            return resumeReading()
        }
        guard !ended.closes, !hasBrokenInput, !set.isDraining else { return close() }
        request = nil
        deadline = context.eventLoop.now + Timeout.idle
        while request?.isComplete != true, let part = backlog.popFirst() { receive(part) }
        resumeReading()
    }

    // MARK: Ending

    func checkDeadlines(at now: NIODeadline) {
        guard let context else { return }
        if let deadline, deadline <= now {
            guard request?.isAnswered == false else { return close() }
            self.deadline = nil
            failBody(Problem(.requestTimeout, "the body did not arrive within 30 s"))
        } else if let nextKeepAlive, nextKeepAlive <= now {
            write(event: Array(":\n\n".utf8), promise: context.eventLoop.makePromise())
        }
    }

    func interruptWait() { request?.waits?.interrupt() }

    func closeIfIdle() { if request == nil { close() } }

    private func close() { context?.close(promise: nil) }
}
