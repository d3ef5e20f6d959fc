import ChardTestServers
import Foundation
import Testing

@testable import ChardIO
@testable import ChardRedis

/// A real Redis that speaks TLS, and what a user reads when the two do not come together.
@Suite(.enabled(if: RedisTestServer.isInstalled, RedisUnderTest.noServer), .timeLimit(.minutes(5)))
struct RedisTLSTests {
    private let certificates: TestCertificates

    init() throws { certificates = try TestCertificates() }

    @Test(arguments: ["localhost", "127.0.0.1"])
    func whatIsStoredComesBack(host: String) async throws {
        try await run { server async throws in
            try await RedisUnderTest.client(url(of: server, host: host)) { client async throws in
                let value = (0..<(10 << 20)).map { UInt8(truncatingIfNeeded: $0 &* 31 >> 3) }
                _ = try await client.send(RedisCommand("SET", key: "large", value))
                let isSame = try await client.send(RedisCommand("GET", key: "large")).bytes == value
                #expect(isSame)
                let answers = try await client.pipeline((0..<50_000).map { RedisCommand("ECHO", $0) })
                #expect(answers.map(\.text) == (0..<50_000).map { "\($0)" })
            }
        }
    }

    /// More is under way than the sockets hold, both ways at once, and each answer belongs to its command.
    @Test func manyLargeCallsAtOnce() async throws {
        try await run { server async throws in
            try await RedisUnderTest.client(url(of: server)) { client async throws in
                try await withThrowingTaskGroup(of: Bool.self) { group in
                    for number in 0..<40 {
                        group.addTask {
                            let value = [UInt8](repeating: UInt8(number), count: 1 << 20 + number)
                            return try await client.send(RedisCommand("ECHO", value)).bytes == value
                        }
                    }
                    for try await isSame in group { #expect(isSame) }
                }
            }
        }
    }

    @Test func aConnectionComesBack() async throws {
        try await run { server async throws in
            let probe = RedisConnectionProbe(url: url(of: server))
            var events = probe.events.makeAsyncIterator()
            for _ in 0..<3 {
                while await events.next() != .state(.ready) {}
                server.kill()
                guard case .state(.down(.lost)) = await events.next() else { return #expect(Bool(false)) }
                try server.start()
            }
            while await events.next() != .state(.ready) {}
        }
    }

    /// It is sent again by the next connection; the rest of a record that the socket took in part must not follow.
    @Test func whatCountsAsUnsentIsNotDone() async throws {
        try await run { server async throws in
            let probe = RedisConnectionProbe(url: url(of: server))
            var events = probe.events.makeAsyncIterator()
            var unsent: [UInt64] = []
            // More than the sockets hold, in commands of which several fit into a record.
            let count: UInt64 = 8_000
            for round in 0..<UInt64(3) {
                while await events.next() != .state(.ready) {}
                probe.perform { connection in
                    let value = [UInt8](repeating: 120, count: 2_000)
                    for token in (round * count)..<((round + 1) * count) {
                        let command = RedisCommand("SET", key: "\(token)", value)
                        connection.append(command.bytes, replies: 1, token: token)
                    }
                    server.freeze()
                    for _ in 0..<20 { connection.flush() }
                    server.thaw()
                    // So that the socket has room again when the connection ends.
                    usleep(200_000)
                    connection.drop(reason: "for the test")
                }
                for _ in 0...count {
                    guard case .reply(let token, .lost(written: false), _, _, _) = await events.next() else { continue }
                    unsent.append(token)
                }
            }
            #expect(!unsent.isEmpty)
            try await RedisUnderTest.client(url(of: server)) { client async throws in
                // The server has read all when the connections of before are gone.
                var others = 10
                while others > 2 {
                    let clients = try await client.send(RedisCommand("CLIENT", "LIST")).text ?? ""
                    others = clients.split(separator: "\n").count
                }
                let done = try await client.pipeline(unsent.map { RedisCommand("EXISTS", key: "\($0)") })
                #expect(done.allSatisfy { $0 == .integer(0) })
            }
        }
    }

    @Test func messagesAreDelivered() async throws {
        try await run { server async throws in
            let subscriber = RedisSubscriber(url: url(of: server))
            defer { subscriber.close() }
            let subscription = try await subscriber.subscribe("news")
            try await RedisUnderTest.client(url(of: server)) { client async throws in
                _ = try await client.send(RedisCommand("PUBLISH", "news", "hello"))
            }
            var events = subscription.events.makeAsyncIterator()
            #expect(await events.next() == .message(Array("hello".utf8)))
        }
    }

    @Test func theServerWantsToKnowUs() async throws {
        try await run(["--tls-auth-clients", "yes"]) { server async throws in
            await expect(
                "certificate required; check the client certificate (ssl_certfile and ssl_keyfile)",
                url(of: server)
            )
            let own = try certificates.issue()
            var settings = settings
            settings.certificatePath = own.certificate
            settings.keyPath = own.key
            try await RedisUnderTest.client(url(of: server, settings)) { client async throws in
                #expect(try await client.send(RedisCommand("PING")).text == "PONG")
            }
        }
    }

    @Test func anAuthorityThatNobodyKnows() async throws {
        try await run { server async throws in
            let reason = "; set ssl_ca_certs to the CA that signed it"
            await expect(reason, url(of: server, TLSSettings()))
            var inline = TLSSettings()
            inline.authorityText = "not a certificate"
            await expect("ssl_ca_data contains no PEM certificate", url(of: server, inline))
            try await RedisUnderTest.client(url(of: server, TLSSettings(verifiesPeer: false))) { client async throws in
                #expect(try await client.send(RedisCommand("PING")).text == "PONG")
            }
        }
    }

    @Test func anExpiredCertificate() async throws {
        try await run(certificate: certificates.issue(days: 0)) { server async throws in
            await expect("certificate has expired; renew the server's certificate", url(of: server))
        }
    }

    @Test func aServerOfAnotherName() async throws {
        try await run(certificate: certificates.issue("DNS:example.org")) { server async throws in
            let reason =
                "the certificate is not valid for localhost; use a host name that the certificate lists"
            await expect(reason, url(of: server))
            var settings = settings
            settings.verifiesHostname = false
            try await RedisUnderTest.client(url(of: server, settings)) { client async throws in
                #expect(try await client.send(RedisCommand("PING")).text == "PONG")
            }
        }
    }

    @Test func aServerWithoutTLS() async throws {
        try await RedisTestServer.run { server async throws in
            await expect("TLS handshake timed out; if the server does not use TLS, use redis://", url(of: server))
        }
    }

    @Test func aServerThatWantsTLS() async throws {
        try await run { server async throws in
            await expect("; if the server uses TLS, use a rediss URL", server.url)
        }
    }

    @Test func aFileThatIsNotThere() async throws {
        try await run { server async throws in
            let settings = TLSSettings(authorityPath: "/no/such.pem")
            await expect("/no/such.pem: No such file or directory", url(of: server, settings))
        }
    }

    // MARK: - Server and client

    private var settings: TLSSettings { TLSSettings(authorityPath: certificates.authority.certificate) }

    private func run(
        certificate: TestCertificates.Pair? = nil,
        _ arguments: [String] = ["--tls-auth-clients", "no"],
        _ body: (RedisTestServer) async throws -> Void
    ) async throws {
        let own = try certificate ?? certificates.issue()
        let files = ["--tls-cert-file", own.certificate, "--tls-key-file", own.key]
        let authority = ["--tls-ca-cert-file", certificates.authority.certificate]
        try await RedisTestServer.run(files + authority + arguments, body)
    }

    private func url(of server: RedisTestServer, _ settings: TLSSettings? = nil, host: String = "localhost") -> RedisURL
    {
        RedisURL(endpoint: .tcp(host: host, port: server.port), tls: settings ?? self.settings)
    }

    /// Connects until the reason is not that the server has only just been started.
    private func expect(_ reason: String, _ url: RedisURL, _ location: SourceLocation = #_sourceLocation) async {
        var options = RedisConnectionOptions()
        options.connectTimeout = .seconds(2)
        let probe = RedisConnectionProbe(url: url, options: options)
        for await event in probe.events {
            guard case .state(.down(let error)) = event, !"\(error)".contains("Connection refused") else { continue }
            #expect("\(error)".contains(reason), "\(error)", sourceLocation: location)
            return
        }
    }
}
