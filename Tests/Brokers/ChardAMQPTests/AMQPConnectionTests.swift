import Glibc
import Testing

@testable import ChardAMQP
@testable import ChardIO

/// Logging in to, and consuming from, a real broker.
@Suite(.disabled(if: BrokerUnderTest.isMissing, BrokerUnderTest.reason), .timeLimit(.minutes(5)))
struct AMQPConnectionTests {
    @Test func theBrokerSaysItsVersion() throws {
        let connection = try AMQPConnection(BrokerUnderTest.url, options: AMQPOptions())
        defer { connection.close() }
        #expect(connection.brokerVersion.contains("."))
        #expect(connection.heartbeat > 0)
    }

    @Test func aWrongPasswordIsRefusedAndNotShown() throws {
        var url = try BrokerUnderTest.url
        url.password = "not-the-password"
        let error = #expect(throws: AMQPError.self) { try AMQPConnection(url, options: AMQPOptions()) }
        #expect(error?.code == .accessRefused)
        #expect(error?.debugDescription.contains(url.password) == false)
    }

    @Test func anUnknownVirtualHostIsRefused() throws {
        var url = try BrokerUnderTest.url
        url.virtualHost = BrokerUnderTest.name("vhost")
        let error = #expect(throws: AMQPError.self) { try AMQPConnection(url, options: AMQPOptions()) }
        #expect(error?.code == .accessRefused)
    }

    /// The broker sends nothing more, and keeps the socket open for 30 s.
    @Test func aConnectionThatIsClosedWhileAChannelClosesIsLostAtOnce() throws {
        let connection = try AMQPConnection(BrokerUnderTest.url, options: AMQPOptions())
        try connection.openChannel(1)
        try connection.ping(channel: 2)
        // Channels are independent, so the broker could close channel 1 before it rejects channel 2.
        var socket = pollfd(fd: connection.descriptor, events: Int16(POLLIN), revents: 0)
        try #require(poll(&socket, 1, 60_000) == 1)
        connection.closeChannel(1)
        #expect(connection.hasInput)
        #expect(#expect(throws: AMQPError.self) { try connection.receive() }?.code == .connectionLost(504))
    }

    /// librabbitmq closes the socket after a timeout.
    @Test func nothingIsSentAfterAChannelHasFailedToCloseInTime() throws {
        var options = AMQPOptions()
        options.answerTimeout = .milliseconds(10)
        let connection = try AMQPConnection(BrokerUnderTest.url, options: options)
        // The broker waits for the rest of this frame.
        let frameStart: [UInt8] = [1, 0, 1, 0, 0, 4, 0]
        #expect(try connection.sendDirectly(frameStart, until: .distantFuture, "sending"))
        connection.closeChannel(1)
        let errors = [
            #expect(throws: AMQPError.self) { try connection.sendDirectly([0], until: .distantFuture, "sending") },
            #expect(throws: AMQPError.self) { try connection.openChannel(2) },
            #expect(throws: AMQPError.self) { try connection.receive() },
        ]
        #expect(errors.allSatisfy { $0?.code == .connectionLost(0) && $0?.reason.contains("in time") == true })
    }

    @Test func aChannelThatBothSidesCloseAtOnceOpensAgain() throws {
        let connection = try AMQPConnection(BrokerUnderTest.url, options: AMQPOptions())
        defer { connection.close() }
        try connection.openChannel(1)
        try connection.reject(1, requeue: true, channel: 1)
        connection.closeChannel(1)
        try connection.openChannel(1)
        try connection.limitPrefetch(1, channel: 1)
    }

    /// More messages than the prefetch window, so that they only come if the acknowledgements arrive.
    @Test func acknowledgementsKeepMessagesComing() async throws {
        try await roundTrip((0..<500).map { "\($0)" }, TestConsumer(queue, BrokerUnderTest.url))
    }

    @Test func aLargeMessageComesWhole() async throws {
        let body = String(repeating: "0123456789abcdef", count: 20 << 16)
        try await roundTrip([body], TestConsumer(queue, BrokerUnderTest.url))
    }

    private let queue = BrokerUnderTest.name()

    private func roundTrip(_ bodies: [String], _ consumer: TestConsumer) async throws {
        defer { consumer.stop() }
        try await consumer.start()
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.publish(bodies.map { .to(queue, $0) }, timeout: .seconds(30))
        }
        let received = await consumer.bodies(bodies.count)
        #expect(received == bodies.map { Array($0.utf8) })
    }

    @Test(.disabled(if: BrokerUnderTest.isTLSMissing, BrokerUnderTest.tlsReason))
    func acknowledgementsKeepMessagesComingOverTLS() async throws {
        try await roundTrip(
            (0..<50).map { "\($0)" },
            TestConsumer(queue, BrokerUnderTest.tlsURL, tls: BrokerUnderTest.tls)
        )
    }

    /// More than the socket's buffer holds, so that writes are interrupted.
    @Test(.disabled(if: BrokerUnderTest.isTLSMissing, BrokerUnderTest.tlsReason))
    func aLargeBatchIsPublishedOverTLS() async throws {
        let bodies = (0..<150).map { "\($0)" + String(repeating: "x", count: 60_000) }
        let consumer = TestConsumer(queue, try BrokerUnderTest.url)
        defer { consumer.stop() }
        try await consumer.start()
        var url = try BrokerUnderTest.tlsURL
        url.tlsSettings = BrokerUnderTest.tls
        try await BrokerUnderTest.publisher([url]) { publisher in
            try await publisher.publish(bodies.map { .to(queue, $0) }, timeout: .seconds(60))
        }
        let isComplete = await consumer.bodies(bodies.count) == bodies.map { Array($0.utf8) }
        #expect(isComplete)
    }
}

/// Whom a connection over TLS trusts.
@Suite(.disabled(if: BrokerUnderTest.isTLSMissing, BrokerUnderTest.tlsReason))
struct AMQPTLSTests {
    private func code(_ url: BrokerURL, _ change: (inout TLSSettings) -> Void) -> AMQPError.Code? {
        var options = AMQPOptions()
        options.tls = BrokerUnderTest.tls
        change(&options.tls)
        do throws(AMQPError) {
            try AMQPConnection(url, options: options).close()
            return nil
        } catch {
            return error.code
        }
    }

    @Test func withOurAuthority() throws {
        let url = try BrokerUnderTest.tlsURL
        #expect(code(url) { _ in } == nil)
        #expect(code(url) { ($0.certificatePath, $0.keyPath) = (nil, nil) } == nil)
    }

    /// A worker pauses after each batch, so one record per batch would limit it to about 3,000 tasks per second.
    @Test func oneBatchTakesAllRecordsThatHaveArrived() async throws {
        var options = AMQPOptions()
        options.tls = BrokerUnderTest.tls
        let (connection, queue) = (try AMQPConnection(BrokerUnderTest.tlsURL, options: options), BrokerUnderTest.name())
        defer { connection.close() }
        try connection.openChannel(1)
        _ = try connection.declareQueue(queue, durable: false, exclusive: true, channel: 1)
        try connection.consume(queue, consumerTag: "test", channel: 1)
        let message = BrokerMessage.to(queue, String(repeating: "x", count: 1500))
        try await BrokerUnderTest.publisher { try await $0.publish(Array(repeating: message, count: 20), timeout: .seconds(60)) }
        var arrived = [UInt8](repeating: 0, count: 30_000)
        for _ in 0..<6000 where recv(connection.descriptor, &arrived, 30_000, Int32(MSG_PEEK | MSG_DONTWAIT)) < 30_000 {
            try await Task.sleep(for: .milliseconds(10))
        }
        #expect(try connection.receive().batch?.deliveries.count ?? 0 > 15)
    }

    @Test func anotherAuthorityIsNotTrusted() throws {
        let url = try BrokerUnderTest.tlsURL
        #expect(code(url) { $0.authorityPath = $0.certificatePath } == .unreachable)
        #expect(
            code(url) {
                $0.authorityPath = $0.certificatePath
                $0.verifiesPeer = false
            } == nil
        )
    }

    @Test func theCertificateMustNameTheHost() throws {
        var url = try BrokerUnderTest.tlsURL
        url.host = "127.0.0.1"
        #expect(code(url) { _ in } == nil, "it holds the address, too")
        url.host = "127.1"
        #expect(code(url) { _ in } == .unreachable)
        #expect(code(url) { $0.verifiesHostname = false } == nil)
    }

    @Test func unusableFilesAreRetriedBecauseARenewalMayBeHalfWritten() throws {
        let url = try BrokerUnderTest.tlsURL
        #expect(code(url) { $0.authorityPath = "/nonexistent/ca.pem" } == .unreachable)
        #expect(code(url) { $0.keyPath = $0.certificatePath } == .unreachable)
    }
}

/// A name with several addresses.
struct AMQPAddressTests {
    /// librabbitmq's `AMQP_STATUS_TIMEOUT` and `AMQP_STATUS_SOCKET_ERROR`.
    private static let (timeout, refused): (Int32, Int32) = (-0x0d, -0x09)

    private func tried(_ answers: [String: Int32], _ addresses: [String]) -> (status: Int32, hosts: [String]) {
        var hosts: [String] = []
        let status = AMQPConnection.reach("broker", addresses: { addresses }) { host in
            hosts.append(host)
            return answers[host] ?? Self.timeout
        }
        return (status, hosts)
    }

    @Test func aSilentOneIsPassedOver() {
        let found = tried(["10.0.0.2": 0], ["10.0.0.1", "10.0.0.2", "10.0.0.3"])
        #expect(found.status == 0 && found.hosts == ["broker", "10.0.0.3", "10.0.0.2"])
        #expect(tried([:], ["10.0.0.1"]).hosts == ["broker"])
        #expect(tried([:], ["10.0.0.1", "10.0.0.2"]).status == Self.timeout)
    }

    @Test func whatAnswersIsTriedOnce() {
        #expect(tried(["broker": 0], []).hosts == ["broker"])
        #expect(tried(["broker": Self.refused], ["10.0.0.1", "10.0.0.2"]).hosts == ["broker"])
    }
}
