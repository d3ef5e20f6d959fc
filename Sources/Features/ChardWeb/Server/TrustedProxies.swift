import ChardIO
import Foundation
import Logging
import Synchronization

/// The proxies that are believed, where they are now.
///
/// In a Swarm or behind a moving load balancer a proxy's address is not known ahead, so its name is looked up every half
/// minute. A name that is not found any more is believed for two minutes at most: its address may by then be another's.
package final class TrustedProxies: Sendable {
    private struct State {
        var found: [String: (addresses: Set<IPAddress>, time: ContinuousClock.Instant)] = [:]
        /// Names that were not found the last time.
        var missing: Set<String> = []
    }

    private static let interval = Duration.seconds(30)
    private static let patience = Duration.seconds(120)

    private let settings: ProxySettings
    /// The path of the setting, for the log.
    private let setting: String
    private let logger: Logger
    private let state = Mutex(State())

    package init(_ settings: ProxySettings, setting: String, logger: Logger) {
        self.setting = setting
        self.settings = settings
        self.logger = logger
    }

    /// Whether there are names that must be looked up.
    package var hasHosts: Bool { !settings.hosts.isEmpty }

    package func contains(_ text: String) -> Bool {
        guard !settings.networks.isEmpty || hasHosts, let address = IPAddress(text) else { return false }
        return settings.networks.contains { $0.contains(address) }
            || state.withLock { state in
                state.found.values.contains { $0.addresses.contains(address) && .now - $0.time < Self.patience }
            }
    }

    /// The address of the client: the peer, or behind a trusted proxy the last address that no trusted proxy has.
    package func client(peer: String, forwardedFor forwarded: String?) -> String {
        guard let forwarded, contains(peer) else { return peer }
        let chain = forwarded.split(ascii: ",").map { $0.trimmingCharacters(in: .whitespaces) }
        let last = chain.last { !contains($0) }
        return last.flatMap { HostName.isAddress($0) ? $0 : nil } ?? peer
    }

    /// Looks the names up until the task is cancelled.
    package func run() async {
        while !Task.isCancelled {
            for host in settings.hosts { await look(host) }
            try? await Task.sleep(for: Self.interval)
        }
    }

    private func look(_ host: String) async {
        do {
            take(try await HostLookup.addresses(of: host), of: host)
        } catch {
            guard state.withLock({ $0.missing.insert(host).inserted }) else { return }
            logger.warning(
                "\(setting): cannot resolve \(host) (\(error)); it is not trusted until it resolves"
            )
        }
    }

    /// What was looked up: those are believed from now on, and no others under that name.
    package func take(_ addresses: Set<IPAddress>, of host: String) {
        let isNew = state.withLock { state in
            defer { state.found[host] = (addresses, .now) }
            state.missing.remove(host)
            return state.found[host]?.addresses != addresses
        }
        let trusted = addresses.count == 1 ? "1 address" : "\(addresses.count) addresses"
        if isNew { logger.info("\(setting): \(host): trusting \(trusted)") }
    }
}
