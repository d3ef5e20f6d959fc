import ChardTestServers
import Foundation
import NIOCore
import NIOEmbedded
import Testing

@testable import ChardIO
@testable import ChardNIOTLS

@Suite("TLS in a channel")
struct TLSHandlerTests {
    private let certificates: TestCertificates

    init() throws { certificates = try TestCertificates() }

    @Test func whatIsWrittenBeforeTheHandshakeArrivesInItsOrder() throws {
        let ends = try Ends(certificates)
        let written = ends.client.channel.eventLoop.makePromise(of: Void.self)
        ends.client.channel.write(ByteBuffer(string: "one "), promise: nil)
        ends.client.channel.writeAndFlush(ByteBuffer(string: "two "), promise: written)
        ends.client.channel.close(mode: .output, promise: nil)
        ends.client.channel.write(ByteBuffer(string: "late"), promise: nil)
        try ends.connect()
        #expect(ends.server.log.text == "one two " && ends.server.log.isInputClosed)
        #expect(ends.client.socket.isOutputClosed)
        try written.futureResult.wait()
        ends.server.channel.writeAndFlush(ByteBuffer(string: "an answer"), promise: nil)
        try ends.exchange()
        #expect(ends.client.log.text == "an answer")
    }

    @Test func whoCannotBeTrustedGetsNothing() throws {
        let ends = try Ends(certificates, host: "example.org")
        let written = ends.client.channel.eventLoop.makePromise(of: Void.self)
        ends.client.channel.writeAndFlush(ByteBuffer(string: "secret"), promise: written)
        try ends.connect()
        let error = TLSError("the certificate is not valid for example.org", .name)
        #expect(ends.client.log.errors == [error] && !ends.client.channel.isActive)
        #expect(throws: error) { try written.futureResult.wait() }
        #expect(ends.server.log.text.isEmpty && ends.server.log.errors.count == 1 && !ends.server.channel.isActive)
    }

    @Test func whoNeverEndsTheHandshakeLosesTheConnection() throws {
        let ends = try Ends(certificates)
        ends.server.channel.connect(to: Ends.address, promise: nil)
        ends.server.channel.embeddedEventLoop.advanceTime(by: .seconds(14))
        #expect(ends.server.channel.isActive)
        ends.server.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(ends.server.log.errors == [TLSError("the peer did not finish the TLS handshake within 15 s")])
        #expect(!ends.server.channel.isActive)
    }

    @Test func itClosesWhenThePeerHasEndedItsSide() throws {
        let ends = try Ends(certificates)
        try ends.connect()
        ends.server.channel.writeAndFlush(ByteBuffer(string: "goodbye"), promise: nil)
        let closed = ends.server.channel.close()
        #expect(ends.server.channel.isActive)
        try ends.exchange()
        #expect(ends.client.log.text == "goodbye" && ends.client.log.isInputClosed && ends.client.log.errors.isEmpty)
        ends.client.channel.close(promise: nil)
        try ends.exchange()
        #expect(!ends.server.channel.isActive && !ends.client.channel.isActive)
        try closed.wait()
        #expect(ends.server.log.errors.isEmpty)
    }

    @Test func itDoesNotWaitForASilentPeerForEver() throws {
        let ends = try Ends(certificates)
        try ends.connect()
        ends.server.channel.close(promise: nil)
        ends.server.channel.embeddedEventLoop.advanceTime(by: .seconds(5))
        #expect(!ends.server.channel.isActive && ends.server.log.errors.isEmpty)
    }

    @Test func aConnectionThatBreaksOffIsAnError() throws {
        let ends = try Ends(certificates)
        try ends.connect()
        ends.server.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(ends.server.log.errors.count == 1 && ends.server.log.isInputClosed && ends.server.channel.isActive)
        // What was asked for can still be answered; after that both ways are closed.
        ends.server.channel.writeAndFlush(ByteBuffer(string: "an answer"), promise: nil)
        ends.server.channel.close(mode: .output, promise: nil)
        try ends.exchange()
        #expect(ends.client.log.text == "an answer" && !ends.server.channel.isActive)
    }

    @Test func itAsksForMoreWhenNothingCameOfWhatWasRead() throws {
        let ends = try Ends(certificates)
        try ends.connect()
        ends.client.channel.writeAndFlush(ByteBuffer(string: "text"), promise: nil)
        var record = try #require(try ends.client.channel.readOutbound(as: ByteBuffer.self))
        let start = record.readSlice(length: 7)
        let reads = ends.server.socket.reads
        try ends.server.channel.writeInbound(#require(start))
        #expect(ends.server.socket.reads == reads + 1 && ends.server.log.text.isEmpty)
        try ends.server.channel.writeInbound(record)
        #expect(ends.server.socket.reads == reads + 1 && ends.server.log.text == "text")
    }
}

/// Two channels that are connected to each other.
private struct Ends {
    struct End {
        let channel = EmbeddedChannel()
        let socket = Socket()
        let log = Log()

        init(_ handler: TLSHandler) throws {
            channel.allowRemoteHalfClosure = true
            try channel.pipeline.syncOperations.addHandlers([socket, handler, log])
        }
    }

    static let address = try! SocketAddress(ipAddress: "127.0.0.1", port: 1)

    let server: End
    let client: End

    init(_ certificates: TestCertificates, host: String = "localhost") throws {
        server = try End(try TLSHandler(certificates.server()))
        client = try End(try TLSHandler(certificates.client(), host: host))
    }

    func connect() throws {
        server.channel.connect(to: Self.address, promise: nil)
        client.channel.connect(to: Self.address, promise: nil)
        try exchange()
    }

    /// Until neither has anything to say.
    func exchange() throws {
        var isQuiet = false
        while !isQuiet {
            isQuiet = true
            for channel in [server.channel, client.channel] { channel.embeddedEventLoop.run() }
            for (from, to) in [(server.channel, client.channel), (client.channel, server.channel)] {
                while let bytes = try from.readOutbound(as: ByteBuffer.self) {
                    isQuiet = false
                    if to.isActive { try to.writeInbound(bytes) }
                }
            }
        }
    }
}

/// What is asked of the socket.
private final class Socket: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    private(set) var reads = 0
    private(set) var isOutputClosed = false

    func read(context: ChannelHandlerContext) {
        reads += 1
        context.read()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .output else { return context.close(mode: mode, promise: promise) }
        // An `EmbeddedChannel` would close both ways.
        isOutputClosed = true
        promise?.succeed(())
    }
}

/// What a channel's user sees.
private final class Log: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private(set) var text = ""
    private(set) var errors: [TLSError] = []
    private(set) var isInputClosed = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { text += String(buffer: unwrapInboundIn(data)) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { isInputClosed = true }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? TLSError { errors.append(error) }
    }
}
