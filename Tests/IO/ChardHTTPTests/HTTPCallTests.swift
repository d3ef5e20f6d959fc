import ChardTestServers
import Foundation
import Testing

@testable import ChardCompression
@testable import ChardHTTP

@Suite("HTTP: what is sent, and what is made of the answer", .timeLimit(.minutes(5)))
struct HTTPCallTests {
    @Test func aRequestHasWhatItWasGivenAndNoMore() async throws {
        let server = try await HTTPTestServer { .ok(Array("\($0.head)\n\($0.body)".utf8)) }
        var call = server.call("POST", "/a b?c=[1]", body: "text")
        call.headers = [("X-One", "1"), ("X-Empty", ""), ("X-One", "2")]
        let host = server.url.dropFirst("http://".count)
        let lines = [
            "POST /a%20b?c=%5B1%5D HTTP/1.1", "Host: \(host)", "X-One: 1", "X-Empty:", "X-One: 2", "Content-Length: 4",
        ]
        let answer = try await call.send()
        #expect(String(decoding: answer.body, as: UTF8.self) == lines.joined(separator: "\r\n") + "\ntext")
    }

    @Test(arguments: [("X-A", "1\r\nX-B: 2"), ("X A", "1"), ("", "1")])
    func aHeaderCannotBringAnother(name: String, value: String) async throws {
        let server = try await HTTPTestServer { _ in .ok() }
        var call = server.call()
        call.headers = [(name, value)]
        guard case .invalid = await failure({ try await call.send() }) else {
            Issue.record("it was sent")
            return
        }
    }

    @Test(arguments: ["file:///etc/passwd", "ftp://127.0.0.1/", "http://", "127.0.0.1", ""])
    func onlyHTTPIsSpoken(url: String) async {
        let call = HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: .seconds(5), maxBytes: 1)
        #expect(await failure { try await call.send() } == .invalid("not an http or https URL"))
    }

    @Test func statusAndHeadersAreThoseOfTheLastHead() async throws {
        let server = try await HTTPTestServer { _ in
            let end = "Retry-After:  7 \r\nContent-Length: 0\r\n\r\n"
            return Reply("HTTP/1.1 103 Early Hints\r\nA: 1\r\n\r\nHTTP/1.1 429 Slow down\r\n\(end)")
        }
        let answer = try await server.call().send()
        #expect(answer.status == 429 && answer.reason == "Slow down" && answer.retryAfter == "7")
        #expect(answer.retryDelay == .seconds(7))
        #expect(answer.header("CONTENT-LENGTH") == "0" && answer.header("a") == nil && answer.body.isEmpty)
    }

    @Test func aReasonThatIsLeftOutIsTheUsualOne() async throws {
        let server = try await HTTPTestServer { _ in Reply("HTTP/1.1 404 \r\nContent-Length: 0\r\n\r\n") }
        #expect(try await server.call().send().reason == "Not Found")
    }

    // MARK: Size

    @Test func anAnswerThatPacksWellIsAnAnswer() async throws {
        let size = 32 << 20
        let packed = try Compression.packZlib([UInt8](repeating: 0x20, count: size)[...])
        #expect(packed.count < size / 900)
        let server = try await HTTPTestServer { _ in .ok(packed, headers: ["Content-Encoding: deflate"]) }
        var call = server.call()
        #expect(try await call.send().body.count == size)
        call.maxBytes = size - 1
        #expect(await failure { try await call.send() } == .tooLarge)
        call.isUnpacked = false
        #expect(try await call.send().body == packed)
    }

    @Test func aLongAnswerIsRefusedOrCut() async throws {
        let server = try await HTTPTestServer { _ in .ok(Array("0123456789".utf8)) }
        var call = server.call()
        call.maxBytes = 10
        #expect(try await call.send().body.count == 10)
        call.maxBytes = 9
        #expect(await failure { try await call.send() } == .tooLarge)
        call.isCut = true
        #expect(try await call.send().body == Array("012345678".utf8))
    }

    // MARK: Redirects

    @Test func redirectsAreFollowedOnlyOnDemandAndWithoutSecrets() async throws {
        let other = try await HTTPTestServer { .ok(Array($0.head.utf8)) }
        let server = try await HTTPTestServer { _ in
            Reply("HTTP/1.1 302 Found\r\nLocation: \(other.url)/there\r\nContent-Length: 0\r\n\r\n")
        }
        var call = server.call()
        call.headers = [("Authorization", "Bearer secret")]
        #expect(try await call.send().status == 302)
        call.followsRedirects = true
        let seen = String(decoding: try await call.send().body, as: UTF8.self)
        #expect(seen.hasPrefix("GET /there HTTP/1.1") && !seen.contains("secret"))
    }

    @Test(arguments: ["file:///etc/passwd", "ftp://127.0.0.1/"])
    func noRedirectLeadsElsewhere(location: String) async throws {
        let server = try await HTTPTestServer { _ in
            Reply("HTTP/1.1 302 Found\r\nLocation: \(location)\r\nContent-Length: 2\r\n\r\nno")
        }
        var call = server.call()
        call.followsRedirects = true
        let answer = try await call.send()
        #expect(answer.status == 302 && answer.body == Array("no".utf8))
    }

    @Test func redirectsInACircleEnd() async throws {
        let server = try await HTTPTestServer { _ in
            Reply("HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n")
        }
        var call = server.call()
        call.followsRedirects = true
        #expect(await failure { try await call.send() } == .unreachable("more than 20 redirects"))
    }
}

typealias Reply = HTTPTestServer.Reply

/// How a call failed; nil: it did not, or in no way that it should.
func failure(_ call: () async throws -> HTTPCall.Answer) async -> HTTPCall.Failure? {
    do {
        _ = try await call()
        return nil
    } catch {
        return error as? HTTPCall.Failure
    }
}
