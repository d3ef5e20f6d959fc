import CeleryWorker

extension ConfigKeys {
    enum Relay {
        static let url = ConfigKey(
            "url",
            "The PostgreSQL database with the outbox, postgres://user@host:5432/database; best a direct connection, not PgBouncer's."
        )
        static let interval = ConfigKey(
            "interval",
            "How often it looks for new tasks while there are none, 1 ms to 1 min, default 20 ms."
        )
        static let all = [url, interval]
    }
}
