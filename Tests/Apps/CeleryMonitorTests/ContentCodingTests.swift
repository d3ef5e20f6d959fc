import ChardCompression
import HTTPTypes
import Hummingbird
import Testing

@testable import CeleryMonitor

struct ContentCodingTests {
    @Test(arguments: [
        ("gzip, deflate, br, zstd", "zstd"), ("gzip;q=0.5", "gzip"), ("GZIP", "gzip"), ("zstd;q=0, gzip", "gzip"),
        ("zstd; q=0.000", ""), ("identity", ""), ("", ""), ("br", ""),
    ])
    func theBestThatIsTaken(_ accepted: String, _ coding: String) {
        #expect(Self.coding(accepted, site: "same-origin") == coding)
    }

    /// The length of a compressed response reveals its content to an attacker who can inject text.
    @Test func anotherSitesRequestIsNotPacked() { #expect(Self.coding("gzip", site: "cross-site") == "") }

    private static func coding(_ accepted: String, site: String) -> String {
        var head = HTTPRequest(method: .get, scheme: "http", authority: "localhost", path: "/")
        head.headerFields = [.acceptEncoding: accepted, .secFetchSite: site]
        let request = Request(head: head, body: .init(buffer: .init()))
        return ContentCoding.coding(for: request)?.rawValue ?? ""
    }
}
