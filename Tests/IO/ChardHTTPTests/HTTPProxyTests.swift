import ChardTestServers
import Foundation
import Synchronization
import Testing

@testable import ChardHTTP
@testable import ChardIO

/// Requests through a proxy, and renewed files. Nothing listens at 127.0.0.2.
struct HTTPProxyTests {
    private func call(_ url: String, through proxy: String) throws -> HTTPCall {
        var call = HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: .seconds(60), maxBytes: 4096)
        call.proxy = try HTTPProxy(proxy)
        return call
    }

    private func reason(_ call: HTTPCall) async -> String {
        do { return "\(try await call.send().status)" } catch { return "\(error)" }
    }

    @Test func theProxyGetsTheURLAndItsLogin() async throws {
        let proxy = try await HTTPTestServer { .ok(Array($0.head.utf8)) }
        let address = proxy.url.replacing("127.0.0.1", with: "u:p%40@localhost")
        let head = String(decoding: try await call("http://127.0.0.2:1/a", through: address).send().body, as: UTF8.self)
        #expect(head.hasPrefix("GET http://127.0.0.2:1/a ") && head.contains("Proxy-Authorization: Basic dTpwQA=="))
        _ = proxy
    }

    @Test(arguments: ["http", "https"])
    func theProxyConnectsToTheCheckedAddress(scheme: String) async throws {
        let heads = Mutex<[String]>([])
        let proxy = try await HTTPTestServer { request in
            heads.withLock { $0.append(request.head) }
            return HTTPTestServer.Reply("HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n", closes: true)
        }
        var call = try call("\(scheme)://hooks.localhost:1/", through: proxy.url)
        call.address = "127.0.0.2"
        let reason = await reason(call)
        #expect(reason.contains("403") && reason.contains("through the proxy \(proxy.url)"), "\(reason)")
        #expect(heads.withLock { $0.first?.hasPrefix("CONNECT 127.0.0.2:1 ") } == true)
    }

    @Test func aProxyWithTLSIsVerified() async throws {
        let certificates = try TestCertificates()
        let proxy = try await HTTPTestServer(tls: certificates.server()) { _ in .ok() }
        var call = try call("http://127.0.0.2:1/", through: proxy.url)
        let refusal = await reason(call)
        #expect(refusal.contains("the certificate is not trusted"), "\(refusal)")
        call.proxy?.tls.authorityPath = certificates.authority.certificate
        #expect(await reason(call) == "200")
        _ = proxy
    }

    @Test func aReplacedCAAppliesToTheNextConnection() async throws {
        let ours = try TestCertificates()
        let other = try TestCertificates()
        let server = try await HTTPTestServer(tls: ours.server()) { _ in
            HTTPTestServer.Reply("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", closes: true)
        }
        var call = server.call()
        let bundle = "\(ours.folder)/bundle.pem"
        call.tls = TLSSettings(authorityPath: bundle)
        for (authority, isTrusted) in [(other, false), (ours, true), (other, false)] {
            try Data(contentsOf: URL(filePath: authority.authority.certificate)).write(to: URL(filePath: bundle))
            #expect((await reason(call) == "200") == isTrusted)
        }
        _ = server
    }
}
