import CeleryWorker
import NIOCore
import NIOHTTP1

/// A connection to the health server. It answers one request, and closes.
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

    private static let lifetime = TimeAmount.seconds(15)
    /// Beyond this, the oldest is closed, so that idle connections cannot keep a probe out.
    private static let maxConnections = 100

    private let open: List
    private let answer: @Sendable (HealthAnswer.Path) async -> HealthAnswer
    private var head: HTTPRequestHead?
    private var isAnswering = false

    init(in open: List, answer: @escaping @Sendable (HealthAnswer.Path) async -> HealthAnswer) {
        self.open = open
        self.answer = answer
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        if open.channels.count >= Self.maxConnections { open.channels.removeFirst().close(promise: nil) }
        open.channels.append(channel)
        let deadline = context.eventLoop.scheduleTask(in: Self.lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in deadline.cancel() }
    }

    func handlerRemoved(context: ChannelHandlerContext) { open.channels.removeAll { $0 === context.channel } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body: break
        case .end:
            guard let head, !isAnswering else { return }
            isAnswering = true
            context.eventLoop.makeFutureWithTask { [answer] in await Self.response(to: head, answer) }
                .assumeIsolated().whenSuccess { self.send($0.head, body: $0.body, context) }
        }
    }

    /// A client may close its side as soon as it has sent its request.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event, !isAnswering { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if !isAnswering { context.close(promise: nil) }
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
        _ answer: (HealthAnswer.Path) async -> HealthAnswer
    ) async -> (head: HTTPResponseHead, body: [UInt8]) {
        var head = HTTPResponseHead(version: .http1_1, status: .notFound, headers: ["Connection": "close"])
        var body: [UInt8] = []
        let name = request.uri.prefix { $0 != "?" }.split(separator: "/").joined(separator: "/")
        if request.method == .GET || request.method == .HEAD, let path = HealthAnswer.Path(rawValue: "/\(name)") {
            let answer = await answer(path)
            head.status = HTTPResponseStatus(statusCode: answer.status)
            head.headers.add(name: "Content-Type", value: answer.contentType)
            head.headers.add(name: "Cache-Control", value: "no-store")
            body = answer.body
        }
        head.headers.add(name: "Content-Length", value: "\(body.count)")
        return (head, request.method == .HEAD ? [] : body)
    }
}
