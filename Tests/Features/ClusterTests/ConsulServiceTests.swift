import CeleryWorker
import ChardConsul
import ChardHTTP
import Testing

@testable import Cluster

@Suite("What a process registers as")
struct ConsulServiceTests {
    private struct Source: HealthSource {
        var kind: String { "worker" }
        var name: String { "w@h" }
        var tags: [String] { ["inference", "inference", "training"] }
        func health() -> ProcessHealth { ProcessHealth(checks: []) }
        func metrics() -> [HealthMetric] { [] }
    }

    private func service(_ url: String, _ yaml: String = "consul: {url: x}") throws -> ConsulService {
        try #require(ConsulService(Source(), at: url, try WorkerConfiguration.parse(yaml)))
    }

    @Test func itsNameTagsAndMeta() throws {
        let service = try service("http://127.0.0.1:8080", "consul: {url: x, tags: [blue], meta: {rack: r, kind: k}}")
        #expect(service.id == "chard-worker-w@h" && service.name == "chard-worker")
        #expect(service.tags == ["inference", "training", "version-\(ChardVersion.current)", "blue"])
        #expect(service.meta["rack"] == "r" && service.meta["kind"] == "k" && service.meta["name"] == "w@h")
    }

    @Test(arguments: [
        ("http://127.0.0.1:1", "{}", "127.0.0.1", "http://127.0.0.1:1/health"),
        ("http://[::1]:1", "{}", "::1", "http://[::1]:1/health"),
        ("https://10.0.0.1:2/chard/", "{}", "10.0.0.1", "https://10.0.0.1:2/chard/health"),
        ("http://0.0.0.0:1", "consul: {address: me}", "me", "http://me:1/health"),
        ("http://127.0.0.1:1", "consul: {address: '::2'}", "::2", "http://[::2]:1/health"),
    ])
    func itsAddress(url: String, yaml: String, address: String, check: String) throws {
        let service = try service(url, yaml)
        #expect(service.address == address && service.check.url == check)
    }

    @Test func everyAddressIsNone() throws {
        #expect(try service("http://0.0.0.0:1").address != "0.0.0.0")
        #expect(try service("http://[::]:1").address != "::")
    }

    @Test(arguments: [("10.0.0.7", "http://10.0.0.7:8080/health"), ("fd00::7", "http://[fd00::7]:8080/health")])
    func itMovesWithItsCheck(address: String, check: String) throws {
        let service = try service("http://0.0.0.0:8080").moved(to: address)
        #expect(service.address == address && service.check.url == check)
    }
}
