import ChardIO
import Foundation

/// The settings file as the process read it at startup.
package struct SettingsSource: Sendable {
    /// The path that `--config` or `CHARD_CONFIG` gave.
    var requested: String?
    package var path: String
    /// The file's text, or nil if there was no file.
    package var text: String?

    /// The environment variable that gives a pool child the size of the first frame, which holds its parent's source.
    package static let variable = "CHARD_POOL_SETTINGS"

    /// The encoded source, which a worker sends to its pool children.
    package var frame: [UInt8] { Array([requested ?? "", path, text ?? ""].joined(separator: "\0").utf8) }

    /// In a pool child, the parent's source. The child uses it because the file may have changed since the worker
    /// started.
    package static let inherited: SettingsSource? = {
        guard let size = ProcessInfo.processInfo.environment[variable].flatMap({ Int($0) }) else { return nil }
        unsetenv(variable)
        guard let membership = PoolMembership.current,
            let frame = InheritedSocket.firstFrame(of: size, from: membership.descriptor)
        else { return nil }

        let parts = frame.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
            .map { $0.isEmpty ? nil : String(decoding: $0, as: UTF8.self) }
        guard parts.count == 3, let path = parts[1] else { return nil }
        return SettingsSource(requested: parts[0], path: path, text: parts[2])
    }()
}
