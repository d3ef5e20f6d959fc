import CeleryMonitor
import HummingbirdCore
import Logging
import NIOCore
import NIOEmbedded
import Testing

@Suite("A server's HTTP connections")
struct HTTPServerChannelTests {
    /// A stopping server drops the connections that it has just accepted.
    @Test(.timeLimit(.minutes(1)))
    func aConnectionThatIsNeverHandledIsClosed() async throws {
        let server = HTTPServerChannel(certificate: nil, http: HTTP1Channel(responder: { _, _, _ in }))
        let channel = NIOAsyncTestingChannel()
        let logger = Logger(label: "test")
        try await channel.eventLoop.flatSubmit { server.setup(channel: channel, logger: logger).map { _ in } }.get()
        // It may be closed already. Otherwise this is where SwiftNIO traps on a connection that was only dropped.
        try? await channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 80))
        try await channel.closeFuture.get()
        #expect(!channel.isActive)
    }
}
