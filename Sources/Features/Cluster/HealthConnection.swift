import CeleryWorker
import NIOCore
import NIOHTTP1

/// A connection to the health server. It responds to one request, and closes.
final class HealthConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    /// The open connections, oldest first. All are on one event loop.
    final class List {
        fileprivate var channels: [any Channel] = []

        func closeAll() {
            for channel in channels { channel.close(promise: nil) }
        }
    }

    /// The time after which a connection is closed, whatever it is doing.
    private static let lifetime = TimeAmount.seconds(15)
    /// With more connections than this, the oldest is closed, so that idle connections cannot keep a probe out.
    private static let maxConnections = 100

    private let openConnections: List
    private let respond: @Sendable (HealthAnswer.Path) async -> HealthAnswer
    private var head: HTTPRequestHead?
    private var isResponding = false

    init(in openConnections: List, answer respond: @escaping @Sendable (HealthAnswer.Path) async -> HealthAnswer) {
        self.openConnections = openConnections
        self.respond = respond
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        if openConnections.channels.count >= Self.maxConnections {
            openConnections.channels.removeFirst().close(promise: nil)
        }
        openConnections.channels.append(channel)

        let deadline = context.eventLoop.scheduleTask(in: Self.lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in deadline.cancel() }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        openConnections.channels.removeAll { $0 === context.channel }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body: break
        case .end:
            guard let head, !isResponding else { return }
            isResponding = true
            let response = context.eventLoop.makeFutureWithTask { [respond] in await Self.response(to: head, respond) }
            response.assumeIsolated().whenSuccess { self.send($0.head, body: $0.body, context) }
        }
    }

    /// Closes a connection whose input has ended, unless it has a request. A client may close its side as soon as it
    /// has sent one.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event, !isResponding { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if !isResponding { context.close(promise: nil) }
    }

    private func send(_ head: HTTPResponseHead, body: [UInt8], _ context: ChannelHandlerContext) {
        let channel = context.channel
        guard channel.isActive else { return }
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenComplete { _ in channel.close(promise: nil) }
    }

    private static func response(
        to request: HTTPRequestHead,
        _ respond: (HealthAnswer.Path) async -> HealthAnswer
    ) async -> (head: HTTPResponseHead, body: [UInt8]) {
        var head = HTTPResponseHead(version: .http1_1, status: .notFound, headers: ["Connection": "close"])
        var body: [UInt8] = []
        // The query is ignored, and so are repeated and trailing slashes.
        let name = request.uri.prefix { $0 != "?" }.split(separator: "/").joined(separator: "/")
        if request.method == .GET || request.method == .HEAD, let path = HealthAnswer.Path(rawValue: "/\(name)") {
            let reply = await respond(path)
            head.status = HTTPResponseStatus(statusCode: reply.status)
            head.headers.add(name: "Content-Type", value: reply.contentType)
            head.headers.add(name: "Cache-Control", value: "no-store")
            body = reply.body
        }
        head.headers.add(name: "Content-Length", value: "\(body.count)")
        return (head, request.method == .HEAD ? [] : body)
    }
}
