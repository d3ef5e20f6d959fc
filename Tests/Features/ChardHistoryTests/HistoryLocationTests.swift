import ChardAMQP
import ChardTestHistory
import Foundation
import Testing

@testable import ChardHistory

/// The default path of the history.
@Suite struct HistoryLocationTests {
    private func path(
        _ environment: [String: String],
        isRoot: Bool = false,
        host: String = "rabbit",
        port: Int? = nil,
        virtualHost: String = "/"
    ) -> String {
        HistoryLocation(environment: environment, folder: "/nowhere", isRoot: isRoot)
            .path(of: BrokerURL(host: host, port: port, virtualHost: virtualHost))
    }

    @Test func theFolderIsFixed() {
        let name = "monitor@rabbit.sqlite"
        #expect(path(["HOME": "/home/ann"]) == "/home/ann/.local/state/chard/\(name)")
        #expect(path(["HOME": "/root"], isRoot: true) == "/var/lib/chard/\(name)")
        #expect(path([:]) == "/var/lib/chard/\(name)")
        #expect(path(["HOME": "/home/ann", "XDG_STATE_HOME": "/state"]) == "/state/chard/\(name)")
        #expect(path(["HOME": "/", "XDG_STATE_HOME": "state"]) == "/var/lib/chard/\(name)")
        #expect(path(["STATE_DIRECTORY": "/var/lib/mine:/other", "XDG_STATE_HOME": "/x"]) == "/var/lib/mine/\(name)")
    }

    @Test func eachBrokerHasAFile() {
        let folder = "/var/lib/chard/monitor@"
        #expect(path([:], virtualHost: "shop/eu") == "\(folder)rabbit+shop%2Feu.sqlite")
        #expect(path([:], port: 5673, virtualHost: "a") == "\(folder)rabbit+5673+a.sqlite")
        let long = [String(repeating: "a", count: 255), String(repeating: "a", count: 254) + "b"]
        let names = long.map { path([:], virtualHost: $0) }
        #expect(Set(names).count == 2 && names.allSatisfy { $0.utf8.count < 220 })
    }

    @Test func whatLiesInTheCurrentFolderGoesOn() async throws {
        try await Fixture.withFolder { folder in
            let place = HistoryLocation(environment: [:], folder: folder, isRoot: true)
            #expect(place.path(of: nil) == "/var/lib/chard/monitor.sqlite")
            try FileManager.default.createDirectory(atPath: "\(folder)/.chard", withIntermediateDirectories: true)
            #expect(FileManager.default.createFile(atPath: "\(folder)/.chard/monitor.sqlite", contents: nil))
            #expect(place.path(of: nil) == "\(folder)/.chard/monitor.sqlite")
        }
    }
}
