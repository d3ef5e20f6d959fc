import CeleryWorker
import ChardAIClients
import ChardIO
import ChardRedis
import ChardTenantStore

/// Where vectors live (`vectors:` in queues.yaml).
package struct VectorSettings: SettingsSection {
    package static let key = ConfigKey("vectors", "The vector stores.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Vectors.all

    package struct Store: Sendable {
        package var name: String
        package var url: VectorStoreURL
        package var apiKey: String?
        /// It keeps nothing new, and a rebalance empties it.
        var isLeaving: Bool
        /// How many calls it may have in flight, from all workers. Nil for no bound.
        var maxCalls: Int?
    }

    package var stores: [Store] = []
    /// Begins the keys of the layout's state. Those who share a Redis, but not the stores, need one of their own.
    var keyPrefix = "chard:vectors:"
    /// Nil: no store is named.
    var options: VectorsOptions?

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Vectors.self
        let section = reader.section(keys.stores, known: nil)
        stores = section.names.compactMap { name in
            Self.store(name, section.section(named: name, known: ConfigKeys.VectorStoreKeys.all))
        }
        keyPrefix = reader.context.deployment.redisPrefix(reader.text(keys.keyPrefix)?.text ?? keyPrefix)
        let routing = reader.choice(keys.routing, of: VectorLayout.Routing.self) ?? .md5Modulo
        let spread = reader.values(keys.spread)?.map(\.text).filter { !$0.isEmpty } ?? []
        let metric = reader.choice(keys.metric, of: VectorMetric.self)
        let timeout = reader.duration(keys.timeout, in: .milliseconds(10) ... .seconds(600))
        let lifetime = reader.duration(keys.stateLifetime, in: .milliseconds(10) ... .seconds(60))
        guard !stores.isEmpty else { return }
        let staying = stores.filter { !$0.isLeaving }.map(\.name)
        guard !staying.isEmpty else {
            reader.problem("at least one store must not be leaving", keys.stores)
            return
        }
        var options = VectorsOptions(layout: VectorLayout(routing: routing, stores: staying, spread: spread))
        options.metric = metric ?? options.metric
        options.callTimeout = timeout ?? options.callTimeout
        options.stateLifetime = lifetime ?? options.stateLifetime
        self.options = options
    }

    /// Nil, with a note of the problem, when it has no URL that can be used.
    private static func store(_ name: String, _ reader: SettingsReader) -> Store? {
        let keys = ConfigKeys.VectorStoreKeys.self
        let apiKey = reader.text(keys.apiKey)?.text
        let isLeaving = reader.flag(keys.leaving) ?? false
        let maxCalls = reader.optionalInteger(keys.maxCalls, in: 1...10_000)
        let block = reader.tlsBlock()
        guard let value = reader.text(keys.url) else {
            reader.problem("is missing; set a URL such as chroma://host:8000 or qdrant://host:6333", keys.url)
            return nil
        }
        do {
            var url = try VectorStoreURL(value.text)
            url.client = reader.httpClient(keys.url, isTLS: url.tls, host: url.host, block: block, fix: "add +https to the scheme")
            // Chroma writes one request at a time, but searches meanwhile. Qdrant does both in parallel.
            let bound = if let maxCalls { maxCalls.value } else { Int?(url.engine == .chroma ? 4 : 32) }
            return Store(name: name, url: url, apiKey: apiKey, isLeaving: isLeaving, maxCalls: bound)
        } catch {
            reader.problem(error.description, keys.url, at: value)
            return nil
        }
    }
}

extension WorkerConfiguration {
    /// The vectors of `vectors:`, with the state of their layout in the Redis of `state:`, else of the results; throws
    /// one line for a person when no store is named. Without any Redis the layout of the settings is in force, and
    /// nothing can be moved.
    package func vectors(
        logger: Logger,
        onDenial: RedisDenialHandler? = nil,
        wrapping wrap: (any VectorStore, _ maxCalls: Int?) -> any VectorStore = { store, _ in store }
    ) throws -> Vectors {
        let settings = section(VectorSettings.self)
        guard let options = settings.options else {
            throw VectorError(.layout, "vectors.stores is not set in \(file ?? "queues.yaml")")
        }
        let redis = section(StateSettings.self).url ?? resultBackend.url
        return Vectors(
            settings.stores.map {
                let store = VectorStoreFactory.store(
                    name: $0.name,
                    url: $0.url,
                    key: $0.apiKey,
                    timeout: options.callTimeout
                )
                return wrap(EnvironmentVectorStore(store, environment: environment.name), $0.maxCalls)
            },
            options: options,
            coordination: redis.map {
                RedisVectorCoordination(
                    client: RedisClient(url: $0, options: .init(onDenial: onDenial, whenFull: .force)),
                    prefix: stateName(settings.keyPrefix),
                    namespace: stateNamespace()
                )
            },
            logger: logger
        )
    }
}
