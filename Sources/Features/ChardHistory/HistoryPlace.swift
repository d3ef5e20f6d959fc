import ChardAMQP
import ChardIO
import ChardMonitorModel
import ChardWeb
import Foundation

/// Where the history lies when the settings do not say it: always in the same folder, whichever the monitor is started
/// from, in a file for each broker, for what one has told is not true of another.
package struct HistoryPlace: Sendable {
    /// Where it lay in the current folder; one that is there goes on.
    static let former = ".chard/monitor.sqlite"

    package var environment: [String: String]
    /// The current one.
    package var folder: String
    var isRoot: Bool

    package static var current: HistoryPlace {
        HistoryPlace(
            environment: ProcessInfo.processInfo.environment,
            folder: FileManager.default.currentDirectoryPath,
            isRoot: geteuid() == 0
        )
    }

    package func path(of broker: BrokerURL?) -> String {
        let former = (folder as NSString).appendingPathComponent(Self.former)
        return FileManager.default.fileExists(atPath: former) ? former : "\(state)/\(Self.name(broker))"
    }

    /// systemd names `StateDirectory=` in `STATE_DIRECTORY` (systemd.exec(5)); for people there is the XDG Base Directory
    /// Specification.
    private var state: String {
        func absolute(_ name: String) -> String? { environment[name].flatMap { $0.hasPrefix("/") ? $0 : nil } }
        if let folders = absolute("STATE_DIRECTORY") { return String(folders.prefix { $0 != ":" }) }
        if let folder = absolute("XDG_STATE_HOME") { return "\(folder)/chard" }
        if !isRoot, let home = absolute("HOME"), home != "/" { return "\(home)/.local/state/chard" }
        return "/var/lib/chard"
    }

    /// `monitor@rabbit.example.org+orders.sqlite`; without the port and the virtual host where they are the usual ones.
    private static func name(_ broker: BrokerURL?) -> String {
        guard let broker else { return "monitor.sqlite" }
        var parts = [Format.path(broker.host)]
        if ![5671, 5672].contains(broker.port) { parts.append("\(broker.port)") }
        if broker.virtualHost != "/" { parts.append(Format.path(broker.virtualHost)) }
        let text = parts.joined(separator: "+")
        // A file's name has 255 bytes, and SQLite adds to it.
        guard text.utf8.count > 200 else { return "monitor@\(text).sqlite" }
        return "monitor@\(text.prefix(100))+\(Base64URL.encode(Data(Digest.sha256(Array(text.utf8))))).sqlite"
    }
}
