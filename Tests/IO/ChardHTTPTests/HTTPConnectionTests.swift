import ChardTestServers
import Foundation
import Synchronization
import Testing

@testable import ChardDocker
@testable import ChardHTTP
@testable import ChardIO

@Suite("HTTP: connections, and what can happen to them", .timeLimit(.minutes(5)))
struct HTTPConnectionTests {
    @Test func aConnectionIsKeptForTheNextRequest() async throws {
        let server = try await HTTPTestServer { .ok([UInt8($0.number)]) }
        for number in 1...3 { #expect(try await server.call("POST").send().body == [UInt8(number)]) }
    }

    @Test("On a kept connection that breaks only what is harmless is sent once more", arguments: ["GET", "POST"])
    func brokenAfterTheFirst(method: String) async throws {
        let count = Atomic(0)
        let server = try await HTTPTestServer { request in
            count.add(1, ordering: .relaxed)
            return request.number == 1 ? .ok() : Reply("", closes: true)
        }
        #expect(try await server.call(method).send().status == 200)
        let isRepeated = method == "GET"
        #expect(await failure { try await server.call(method).send() } == (isRepeated ? nil : .closed))
        #expect(count.load(ordering: .relaxed) == (isRepeated ? 3 : 2))
    }

    @Test(arguments: ["", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", "HTTP/1.1 200 OK\r\nContent-"])
    func anAnswerThatEndsTooSoon(text: String) async throws {
        let server = try await HTTPTestServer { _ in Reply(text, closes: true) }
        #expect(await failure { try await server.call("POST").send() } == .closed)
    }

    @Test func whoIsNotThereIsNamedSo() async throws {
        func outcome(_ url: String) async -> HTTPCall.Failure? {
            let call = HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: .seconds(30), maxBytes: 1)
            return await failure { try await call.send() }
        }
        let closed = try ClosedPort()
        #expect(await outcome("http://127.0.0.1:\(closed.number)") == .unreachable("Connection refused"))
        _ = consume closed
        // The rest is the resolver's own word, which depends on whether it has reached a name server.
        guard case .unreachable(let reason) = await outcome("http://nobody.invalid") else {
            Issue.record("a name that nobody has was reached")
            return
        }
        #expect(reason.hasPrefix("cannot resolve nobody.invalid: "))
    }

    @Test func silenceIsNotWaitedFor() async throws {
        let server = try await HTTPTestServer { request in
            request.head.hasPrefix("GET /never") ? nil : Reply("HTTP/1.1 200 OK\r\n\r\npart")
        }
        var call = server.call("GET", "/never")
        call.timeout = .milliseconds(50)
        #expect(await failure { try await call.send() } == .timedOut)
        let streamed = server.call()
        let limits = HTTPCall.StreamLimits(silence: .milliseconds(50), maxLine: 9)
        #expect(await failure { try await streamed.lines(limits) { _ in } } == .timedOut)
    }

    @Test func aCancelledRequestLetsGoOfTheServer() async throws {
        let (requests, request) = AsyncStream.makeStream(of: Void.self)
        let server = try await HTTPTestServer { _ in
            request.yield()
            return nil
        }
        let task = Task { try await server.call().send() }
        for await _ in requests { break }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        for await _ in server.ends { break }
    }

    @Test("Requests that wait for each other are all there at once")
    func many() async throws {
        let count = 100
        let gate = Barrier(count)
        let server = try await HTTPTestServer { _ in
            await gate.pass()
            return .ok()
        }
        let port = try #require(URL(string: server.url)?.port)
        try await withThrowingTaskGroup(of: Int.self) { group in
            for _ in 0..<count {
                group.addTask {
                    var call = server.call()
                    // A name, which has to be looked up.
                    call.url = "http://localhost:\(port)"
                    return try await call.send().status
                }
            }
            for try await status in group { #expect(status == 200) }
        }
    }

    @Test func aServerCanBeAtAPath() async throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "chard-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let heads = Mutex<[String]>([])
        let server = try await HTTPTestServer(at: path) { request in
            heads.withLock { $0.append(request.head) }
            return .ok(Array("[]".utf8))
        }
        let docker = try DockerClient(try DockerURL("unix://\(path)"))
        #expect(try await docker.services(named: ["a"]).isEmpty)
        #expect(heads.withLock { $0[0].contains("\r\nHost: docker\r\n") })
        _ = server
    }

    // MARK: TLS

    @Test func onlyATrustedServerOfThatNameIsSpokenTo() async throws {
        let certificates = try TestCertificates()
        func makeServer(_ name: String) async throws -> HTTPTestServer {
            try await HTTPTestServer(tls: certificates.server(certificates.issue(name))) { _ in .ok() }
        }
        let server = try await makeServer("IP:127.0.0.1")
        let other = try await makeServer("DNS:other")
        let ours = TLSSettings(authorityPath: certificates.authority.certificate)
        func outcome(_ server: HTTPTestServer, _ tls: TLSSettings?) async -> HTTPCall.Failure? {
            var call = server.call()
            call.tls = tls
            return await failure { try await call.send() }
        }
        #expect(await outcome(server, ours) == nil)
        #expect(await outcome(other, ours) == .unreachable("the certificate is not valid for 127.0.0.1"))
        #expect(await outcome(other, TLSSettings(authorityPath: ours.authorityPath, verifiesHostname: false)) == nil)
        #expect(await outcome(server, TLSSettings(verifiesPeer: false)) == nil)
        guard case .unreachable(let reason) = await outcome(server, nil) else {
            Issue.record("a stranger is trusted")
            return
        }
        #expect(reason.hasPrefix("the certificate is not trusted: "))
    }

    @Test func filesForTLSAreReadAtOnce() throws {
        let certificates = try TestCertificates()
        let file = certificates.authority
        let missing = "\(certificates.folder)/missing.pem"
        _ = try TLSSettings(authorityPath: file.certificate, certificatePath: file.certificate, keyPath: file.key)
            .checked(attempt: "asking")
        for settings in [
            TLSSettings(authorityPath: missing), TLSSettings(certificatePath: missing, keyPath: file.key),
            TLSSettings(certificatePath: file.certificate, keyPath: missing),
        ] {
            #expect(throws: ServiceError.self) { try settings.checked(attempt: "asking") }
        }
    }
}

/// Lets nobody pass until all are there.
private final class Barrier: Sendable {
    private let state: Mutex<(missing: Int, waiting: [CheckedContinuation<Void, Never>])>

    init(_ count: Int) { state = Mutex((count, [])) }

    func pass() async {
        await withCheckedContinuation { continuation in
            let free = state.withLock { state in
                state.missing -= 1
                state.waiting.append(continuation)
                return state.missing == 0 ? state.waiting : []
            }
            for continuation in free { continuation.resume() }
        }
    }
}
