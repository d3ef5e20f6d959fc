extension WorkerConfiguration {
    /// Reads the same sources again with further overrides, for another environment than the one that they name.
    typealias Rereading =
        @Sendable (_ overrides: [String: (text: String, option: String)]) throws(ConfigurationError) ->
        WorkerConfiguration

    /// The same settings for another environment.
    ///
    /// - Parameters:
    ///   - name: The other environment.
    ///   - values: Settings that differ there, by their paths, such as `broker.url`.
    ///   - source: The setting that asks for this, for error messages.
    package func inEnvironment(
        _ name: String,
        overriding values: [String: String] = [:],
        source: String
    ) throws(ConfigurationError) -> WorkerConfiguration {
        let settings = values.merging([ConfigKeys.Root.environment.name: name]) { _, new in new }
        let overrides = settings.mapValues { (text: $0, option: source) }
        guard let rereading else {
            let message = "cannot derive another environment from settings that were not loaded from a file or text"
            throw ConfigurationError(problems: [ConfigurationProblem(source: source, key: "", message: message)])
        }
        return try rereading(overrides)
    }

    /// Moves the broker, the result backend and Consul into the environment. Other sections do so in their readers.
    mutating func applyEnvironment(_ root: SettingsReader) {
        if broker.isRedis { broker.redis.keyPrefix = environment.redisPrefix(broker.redis.keyPrefix) }
        for index in broker.urls.indices {
            broker.urls[index].virtualHost = derivedVirtualHost(from: broker.urls[index].virtualHost)
        }
        if !broker.isRedis, broker.urls.contains(where: { $0.virtualHost.utf8.count > 255 }) {
            root.problem(
                "makes the virtual host longer than 255 bytes; shorten one of them",
                ConfigKeys.Root.environment
            )
        }

        resultBackend.keyPrefix = environment.redisPrefix(resultBackend.keyPrefix)
        resultBackend.environmentPrefix = environment.keyPrefix
        consul.keyPrefix = environment.consulPrefix(consul.keyPrefix)
        consul.service = consul.service.map(environment.serviceName)
        consul.meta["chard-environment"] = environment.name
    }

    private func derivedVirtualHost(from configured: String) -> String {
        guard broker.isRedis else { return environment.virtualHost(configured) }
        // On Redis, the database and the prefix together separate apps as a virtual host does.
        let prefix = broker.redis.keyPrefix
        return prefix.isEmpty ? configured : "\(configured)/\(prefix)"
    }

    /// The Consul service of a program, such as `chard-worker` or `chard-worker-staging`.
    package func consulService(kind: String) -> String {
        if let service = consul.service { return service }
        guard let name = environment.name else { return "chard-\(kind)" }
        return "chard-\(kind)-\(name)"
    }
}
