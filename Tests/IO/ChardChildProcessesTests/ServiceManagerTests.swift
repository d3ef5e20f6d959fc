import Foundation
import Testing

@testable import ChardChildProcesses

/// What systemd hears of a service.
struct ServiceManagerTests {
    @Test func childrenCannotReportToIt() {
        let request = SpawnRequest(program: "true", arguments: [], environment: ["NOTIFY_SOCKET": "/run/n", "A": "1"])
        #expect(request.environment == ["A": "1"])
    }

    @Test(arguments: [false, true])
    func readiness(isAbstract: Bool) throws {
        let name = "chard-\(UUID().uuidString)"
        let path = isAbstract ? "@\(name)" : "/tmp/\(name)"
        defer { unlink(path) }
        let listening = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        defer { close(listening) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let bytes = isAbstract ? [0] + Array(name.utf8) : Array(path.utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + path.utf8.count)
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(listening, $0, length) }
        }
        try #require(bound == 0)
        ServiceManager.notify("READY=1", environment: ["NOTIFY_SOCKET": path])
        var heard = [UInt8](repeating: 0, count: 64)
        let count = recv(listening, &heard, heard.count, Int32(MSG_DONTWAIT))
        #expect(count > 0 && String(decoding: heard.prefix(max(0, count)), as: UTF8.self) == "READY=1")
    }

    @Test(arguments: ["", "relative", "/nowhere/at/all", "/" + String(repeating: "x", count: 200)])
    func nobodyListens(path: String) {
        ServiceManager.notify("READY=1", environment: ["NOTIFY_SOCKET": path])
    }
}
