import CeleryWorker
import ChardIO
import ChardRedis

/// A service whose instances somebody here uses.
package struct ServiceTarget: Sendable {
    package var service: DiscoverSettings.Service
    /// Told where its healthy instances are, whenever that changes; nothing: there are none.
    package var use: @Sendable ([ServerAddress]) -> Void

    package init(_ service: DiscoverSettings.Service, use: @escaping @Sendable ([ServerAddress]) -> Void) {
        self.service = service
        self.use = use
    }

    /// A service that stands for a server of the settings.
    package init(_ service: DiscoverSettings.Service, for configured: [ServerAddress], _ kind: ServerDirectory.Kind) {
        self.init(service) { found in
            for address in configured { ServerDirectory.shared.set(found, for: address, kind) }
        }
    }

    /// Broker and result backend.
    static func ofEveryProcess(_ configuration: WorkerConfiguration) -> [ServiceTarget] {
        var targets: [ServiceTarget] = []
        if let service = configuration.consul.discover.broker {
            let brokers = configuration.broker.urls.flatMap { $0.redis?.servers ?? [ServerAddress($0.host, $0.port)] }
            targets.append(ServiceTarget(service, for: brokers, configuration.broker.isRedis ? .redis : .broker))
        }
        if let service = configuration.consul.discover.resultBackend, let url = configuration.resultBackend.url {
            targets.append(ServiceTarget(service, for: url.servers, .redis))
        }
        return targets
    }
}
