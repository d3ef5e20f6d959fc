import ChardHTTP
import ChardIO
import ChardNIOTLS
import NIOCore
import NIOPosix

/// A server on this machine that answers as a test tells it, in plain bytes.
package final class HTTPTestServer: Sendable {
    package struct Request: Sendable {
        /// The first line and the headers.
        package var head: String
        package var body: String
        /// Which one it is on its connection, from 1.
        package var number: Int
    }

    package struct Reply: Sendable {
        package var bytes: [UInt8]
        /// Whether the connection ends with it.
        package var closes = false

        package init(_ text: String, closes: Bool = false) {
            bytes = Array(text.utf8)
            self.closes = closes
        }

        package static func ok(_ body: [UInt8] = Array("ok".utf8), headers: [String] = []) -> Reply {
            var reply = Reply("HTTP/1.1 200 OK\r\nContent-Length: \(body.count)\r\n")
            for header in headers { reply.bytes += Array("\(header)\r\n".utf8) }
            reply.bytes += Array("\r\n".utf8) + body
            return reply
        }
    }

    /// `http://127.0.0.1:1234`; nothing sensible for a server at a path.
    package let url: String
    /// Every connection that has ended.
    package let ends: AsyncStream<Void>
    private let channel: any Channel

    /// - Parameters:
    ///   - path: Where its socket is; nil: a port of this machine.
    ///   - answer: Nil for a request that is never answered.
    package init(
        at path: String? = nil,
        tls: TLSContext? = nil,
        _ answer: @escaping @Sendable (Request) async -> Reply?
    ) async throws {
        let (ends, end) = AsyncStream.makeStream(of: Void.self)
        let bootstrap = ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .serverChannelOption(.backlog, value: 1024)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let tls { try channel.pipeline.syncOperations.addHandler(TLSHandler(tls)) }
                    try channel.pipeline.syncOperations.addHandler(Exchange(answer) { end.yield() })
                }
            }
        channel =
            if let path { try await bootstrap.bind(unixDomainSocketPath: path).get() } else {
                try await bootstrap.bind(host: "127.0.0.1", port: 0).get()
            }
        self.ends = ends
        url = "\(tls == nil ? "http" : "https")://127.0.0.1:\(channel.localAddress?.port ?? 0)"
    }

    deinit { channel.close(promise: nil) }

    package func call(_ method: String = "GET", _ path: String = "/", body: String = "") -> HTTPCall {
        HTTPCall(
            method: method,
            url: url + path,
            headers: [],
            body: Array(body.utf8),
            timeout: .seconds(30),
            maxBytes: 64 << 20
        )
    }
}

/// One connection: reads requests and writes what they are answered with.
private final class Exchange: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let answer: @Sendable (HTTPTestServer.Request) async -> HTTPTestServer.Reply?
    private let end: @Sendable () -> Void
    private var text = ""
    private var count = 0

    init(
        _ answer: @escaping @Sendable (HTTPTestServer.Request) async -> HTTPTestServer.Reply?,
        _ end: @escaping @Sendable () -> Void
    ) {
        self.answer = answer
        self.end = end
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        text += String(buffer: unwrapInboundIn(data))
        guard let request = takeRequest() else { return }
        let channel = context.channel
        Task { [answer] in
            guard let reply = await answer(request) else { return }
            try await channel.writeAndFlush(ByteBuffer(bytes: reply.bytes))
            if reply.closes { try await channel.close() }
        }
    }

    func channelInactive(context: ChannelHandlerContext) { end() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func takeRequest() -> HTTPTestServer.Request? {
        guard let blank = text.firstRange(of: "\r\n\r\n") else { return nil }
        let head = text[..<blank.lowerBound]
        let length = head.lowercased().split(separator: "content-length: ").dropFirst().first?.prefix(while: \.isNumber)
        let body = text[blank.upperBound...]
        guard body.utf8.count >= length.flatMap({ Int($0) }) ?? 0 else { return nil }
        count += 1
        defer { text = "" }
        return HTTPTestServer.Request(head: String(head), body: String(body), number: count)
    }
}
