import Foundation
import Synchronization

/// Where servers are now that move about: what service discovery has found, by the address that the settings name.
///
/// There is one for the process, as there is one resolver of names. Every attempt to connect asks it; a connection that
/// lasts is left alone. An address of which nothing was found stands for itself, so that the settings are the fallback.
package final class ServerDirectory: Sendable {
    package static let shared = ServerDirectory()

    /// What speaks at an address; those that stand for nothing may be the same for several.
    package enum Kind: Sendable, Hashable {
        case broker, redis, postgres, web
    }

    private struct Key: Hashable {
        var kind: Kind
        var address: ServerAddress
    }

    /// Whether there is anything to look up: without discovery, asking costs one relaxed load.
    private let hasAny = Atomic<Bool>(false)
    private let entries = Mutex<[Key: [ServerAddress]]>([:])

    package init() {}

    /// Notes where the server of the settings is now; with nothing found it is where the settings say.
    package func set(_ found: [ServerAddress], for configured: ServerAddress, _ kind: Kind) {
        entries.withLock { entries in
            entries[Key(kind: kind, address: configured)] = found.isEmpty ? nil : found
            hasAny.store(!entries.isEmpty, ordering: .releasing)
        }
    }

    /// All places where it is, those found; empty when nothing was.
    package func found(_ configured: ServerAddress, _ kind: Kind) -> [ServerAddress] {
        guard hasAny.load(ordering: .acquiring) else { return [] }
        return entries.withLock { $0[Key(kind: kind, address: configured)] ?? [] }
    }

    /// Where several servers are that stand for each other, each place once: those found, else those of the settings.
    package func places(of configured: [ServerAddress], _ kind: Kind) -> [ServerAddress] {
        var places: [ServerAddress] = []
        for server in configured {
            let found = found(server, kind)
            for place in found.isEmpty ? [server] : found where !places.contains(place) { places.append(place) }
        }
        return places
    }

    /// The place to connect to.
    package func current(_ configured: ServerAddress, _ kind: Kind) -> ServerAddress {
        found(configured, kind).first ?? configured
    }

    /// The URL with host and port of where that server is now.
    package func moved(_ url: String) -> String {
        guard hasAny.load(ordering: .acquiring), var parts = URLComponents(string: url), let host = parts.host else {
            return url
        }
        let bare = host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
        let configured = ServerAddress(bare, parts.port ?? (parts.scheme == "https" ? 443 : 80))
        let address = current(configured, .web)
        guard address != configured else { return url }
        parts.host = URLParts.bracketed(address.host)
        parts.port = address.port
        return parts.string ?? url
    }
}
