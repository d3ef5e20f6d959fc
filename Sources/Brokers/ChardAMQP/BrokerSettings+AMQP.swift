extension BrokerSettings {
    /// How connections to the broker are made.
    ///
    /// - Parameter name: What the management page shows.
    package func amqpOptions(name: String) -> AMQPOptions {
        var options = AMQPOptions()
        options.heartbeat = heartbeat
        options.connectTimeout = connectTimeout
        options.connectionName = name
        options.tls = tls
        options.shufflesBrokers = failover == .shuffle
        return options
    }
}
