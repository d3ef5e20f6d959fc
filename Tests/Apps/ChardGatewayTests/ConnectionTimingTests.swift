import CeleryWorker
import ChardIO
import ChardRedis
import ChardTestClock
import ChardWeb
import Foundation
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import ChardGateway

/// A real HTTP connection on NIO's testing event loop, whose time moves together with the virtual clock.
@Suite(.needsRedis) final class ConnectionTimingTests {
    private static let secret = "a secret of at least 32 characters"

    private let clock = VirtualClock()
    private let loop = NIOAsyncTestingEventLoop()
    private let load = ServerLoad()
    private let channel: NIOAsyncTestingChannel
    private let set: ConnectionSet
    private var output = ""

    /// `/wait` waits for 31 s and `/stream` sends no event. Both last until the gateway ends them.
    init() async throws {
        let settings = """
            jwt: {secrets: [\(Self.secret)], issuer: id, audience: gateway}
            clients: {shop: {subjects: [web]}}
            """
        let access = try Access(AccessFixture.context(settings, clock: clock))
        let forever: @Sendable () async throws -> Void = { [clock] in try await clock.sleep(for: .seconds(86_400)) }
        set = ConnectionSet(on: loop, load: load, maxConnections: 1) { exchange in
            var reply = Reply(200)
            do {
                switch exchange.head.path {
                case "/stream": reply = Reply(events: { _ in try await forever() })
                case "/wait":
                    try await exchange.waits.run(for: .seconds(31), of: exchange.head, access: access, forever)
                default: _ = try await exchange.body(limit: 100)
                }
            } catch {
                reply = Reply((error as? Problem)?.kind.status ?? 500)
            }
            try? await exchange.send(reply, access: access)
        }
        channel = NIOAsyncTestingChannel(loop: loop)
        try await loop.executeInContext { [channel, set] in
            try GatewayServer.addHTTP(to: channel.pipeline.syncOperations, in: set)
        }
    }

    /// Sends the head of a request with a token that expires after so many seconds.
    private func request(_ path: String, headers: String = "", expiry: Double = 600) async throws {
        let claims: CeleryValue = ["iss": "id", "aud": "gateway", "sub": "web", "exp": .double(clock.seconds + expiry)]
        let text = [["alg": "HS256"], claims].map { Base64URL.encode(Data(JSONWriter.bytes($0))) }.joined(
            separator: "."
        )
        let signature = Base64URL.encode(Data(Digest.hmac(Array(text.utf8), key: Array(Self.secret.utf8))))
        let head = "POST \(path) HTTP/1.1\r\nAuthorization: Bearer \(text).\(signature)\r\n\(headers)\r\n"
        try await channel.writeInbound(ByteBuffer(string: head))
        await loop.run()
    }

    /// What `observe` sees a millisecond before that second, and at it.
    private func around<Value>(_ second: Int64, _ observe: () -> Value) async throws -> [Value] {
        // The loop's timers fire at whole seconds, and must see the same time on the virtual clock.
        for earlier in Int64(clock.elapsed) / 1000..<second { try await move(to: earlier * 1000) }
        try await move(to: second * 1000 - 1)
        let before = observe()
        try await move(to: second * 1000)
        return [before, observe()]
    }

    private func move(to time: Int64) async throws {
        try await clock.advance(by: .milliseconds(time - Int64(clock.elapsed)))
        await loop.advanceTime(to: .uptimeNanoseconds(0) + .milliseconds(time))
        // The loop starts the checks of credentials, and they end the waits on the loop.
        try await clock.advance(by: .zero)
        await loop.run()
        while let part = try await channel.readOutbound(as: ByteBuffer.self) { output += String(buffer: part) }
    }

    private var status: String { String(output.dropFirst("HTTP/1.1 ".count).prefix(3)) }
    private var isOpen: Bool { load.connections.load(ordering: .relaxed) == 1 }

    @Test func aWaitEndsAtItsLimit() async throws {
        try await request("/wait")
        #expect(try await around(31) { status } == ["", "200"])
    }

    /// A token is accepted for a minute after its expiry, and is checked every 3 s.
    @Test(arguments: [(30.0, 90), (30.001, 93)] as [(Double, Int64)])
    func aStreamEndsAtTheFirstCheckAfterItsTokenHasExpired(expiry: Double, end: Int64) async throws {
        try await request("/stream", expiry: expiry)
        #expect(try await around(end) { output.hasSuffix("0\r\n\r\n") } == [false, true])
    }

    @Test func aWaitGets401WhenItsTokenHasExpired() async throws {
        try await request("/wait", expiry: -51)
        #expect(try await around(9) { status } == ["", "401"])
    }

    @Test func aSilentStreamSendsACommentEvery15Seconds() async throws {
        try await request("/stream")
        for count in 1...3 {
            #expect(try await around(Int64(count) * 15) { output.ranges(of: ":\n\n").count } == [count - 1, count])
        }
    }

    @Test func anIdleConnectionIsClosedAfter75Seconds() async throws {
        try await request("/")
        #expect(try await around(75) { isOpen } == [true, false])
        #expect(status == "200")
    }

    @Test func aConnectionWithoutARequestIsClosedAfter30Seconds() async throws {
        #expect(try await around(30) { isOpen } == [true, false])
    }

    @Test func aMissingBodyGets408After30Seconds() async throws {
        try await request("/", headers: "Content-Length: 5\r\n")
        #expect(try await around(30) { status } == ["", "408"])
    }
}
