public import ChardIO
import Foundation

/// The Consul agent and what is asked of it (`consul:` in queues.yaml). Without a URL nothing is.
public struct ConsulSettings: Sendable, Hashable {
    /// nil: there is no Consul.
    public var url: ConsulURL?
    public var token: String?
    public var tokenFile: String?
    /// nil: the agent's own.
    public var datacenter: String?
    public var timeout: Duration = .seconds(10)
    public var tls = TLSSettings()
    package var proxy: HTTPProxy?
    /// Whether this process registers as a service.
    public var registers = true
    /// nil: by the kind of the process.
    public var service: String?
    /// How others reach this process; nil: as `health.address` says.
    public var address: String?
    public var tags: [String] = []
    public var meta: [String: String] = [:]
    public var checkInterval: Duration = .seconds(10)
    public var checkTimeout: Duration = .seconds(5)
    public var deregisterAfter: Duration = .seconds(30)
    public var sidecar = false
    /// Services and the local ports under which the sidecar offers them.
    public var upstreams: [String: Int] = [:]
    public var discover = DiscoverSettings()
    /// Before the keys of locks and settings.
    public var keyPrefix = "chard/"
    /// Whether workers follow `<keyPrefix>settings/`.
    public var watchesSettings = true

    public init() {}

    /// Before the keys of the settings that workers follow.
    package var settingsPrefix: String { "\(keyPrefix)settings/" }
    /// Before the keys of the locks that decide who leads.
    package var leadersPrefix: String { "\(keyPrefix)leaders/" }
}

/// Which services stand for the servers of the settings (`consul.discover`).
public struct DiscoverSettings: Sendable, Hashable {
    /// A service, all of it or those of its instances that have a tag.
    public struct Service: Sendable, Hashable {
        public var name: String
        public var tag: String?

        /// `name`, or `tag.name` as in Consul's DNS.
        public init(_ text: String) {
            let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            name = parts.last ?? text
            tag = parts.count == 2 ? parts[0] : nil
        }
    }

    public var broker: Service?
    public var resultBackend: Service?
    public var state: Service?
    public var inference: Service?
    /// By the names of `shards.servers`.
    public var shards: [String: Service] = [:]
    /// By the names of `vectors.stores`.
    public var vectors: [String: Service] = [:]

    public init() {}

    /// All of them.
    package var serviceNames: Set<String> {
        let single = [broker, resultBackend, state, inference].compactMap { $0 }
        return Set((single + shards.values + vectors.values).map(\.name))
    }
}
