import CeleryWorker

extension ConfigKeys {
    /// The keys of the `relay` section of queues.yaml.
    enum Relay {
        static let url = ConfigKey(
            "url",
            "The PostgreSQL database with the transactional outbox: postgres://user@host:5432/database."
        )
        static let interval = ConfigKey(
            "interval",
            "How often the relay polls an empty outbox, 1ms to 1m. Default: 20ms."
        )
        static let all = [url, interval, TLS.block]
    }
}
