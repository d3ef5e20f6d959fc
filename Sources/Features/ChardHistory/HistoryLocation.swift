import ChardConfig
import ChardIO
import ChardMonitorModel
import ChardRedis
import ChardSettings
import ChardWeb
import Foundation

/// The default path of the history. It does not depend on the working directory, and each broker has its own file.
package struct HistoryLocation: Sendable {
    /// The default path of earlier releases, relative to the working directory. It is still used if the file exists.
    static let former = ".chard/monitor.sqlite"

    package var environment: [String: String]
    /// The working directory.
    package var folder: String
    var isRoot: Bool

    package static var current: HistoryLocation {
        HistoryLocation(
            environment: ProcessInfo.processInfo.environment,
            folder: FileManager.default.currentDirectoryPath,
            isRoot: geteuid() == 0
        )
    }

    /// The path of the history for a broker.
    package func path(of broker: BrokerURL?) -> String {
        let former = (folder as NSString).appendingPathComponent(Self.former)
        if FileManager.default.fileExists(atPath: former) { return former }
        return "\(stateDirectory)/\(Self.fileName(for: broker))"
    }

    /// systemd passes `StateDirectory=` as `STATE_DIRECTORY` (systemd.exec(5)). Otherwise the XDG Base Directory
    /// Specification applies.
    private var stateDirectory: String {
        func absolute(_ name: String) -> String? { environment[name].flatMap { $0.hasPrefix("/") ? $0 : nil } }
        if let folders = absolute("STATE_DIRECTORY") { return String(folders.prefix { $0 != ":" }) }
        if let folder = absolute("XDG_STATE_HOME") { return "\(folder)/chard" }
        if !isRoot, let home = absolute("HOME"), home != "/" { return "\(home)/.local/state/chard" }
        return "/var/lib/chard"
    }

    /// For example `monitor@rabbit.example.org+orders.sqlite`. A default port or virtual host is omitted.
    private static func fileName(for broker: BrokerURL?) -> String {
        guard let broker else { return "monitor.sqlite" }
        var parts = [Format.path(broker.host)]
        if ![5671, 5672].contains(broker.port) { parts.append("\(broker.port)") }
        if case .sentinel(let sentinels)? = broker.redis?.endpoint { parts.append(Format.path(sentinels.master)) }
        if broker.virtualHost != "/" { parts.append(Format.path(broker.virtualHost)) }
        let text = parts.joined(separator: "+")

        // A file name is limited to 255 bytes, and SQLite adds suffixes.
        guard text.utf8.count > 200 else { return "monitor@\(text).sqlite" }
        let digest = Base64URL.encode(Data(Digest.sha256(Array(text.utf8))))
        return "monitor@\(text.prefix(100))+\(digest).sqlite"
    }
}
