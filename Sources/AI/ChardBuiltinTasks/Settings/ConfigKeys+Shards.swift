import CeleryWorker

extension ConfigKeys {
    enum Shards {
        static let width = ConfigKey(
            "partition_width",
            "Number of tenants per table partition, 1 to 1000000000. Default: 1000."
        )
        static let ahead = ConfigKey(
            "partitions_ahead",
            "Number of table partitions to create in advance, above the one that a tenant needs, 0 to 100. Default: "
                + "1."
        )
        static let pool = ConfigKey("pool", "Connections per server for each queue, 1 to 1000. Default: 4.")
        static let patience = ConfigKey(
            "patience",
            "How long a task may keep its slot for an unavailable server or a tenant that is being moved, before it "
                + "waits in the broker, 0 to 1h. Default: 30s."
        )
        static let migrations = ConfigKey(
            "migrations",
            "The folder of your SQL files, which `chard shards migrate` applies to every server. In a file, "
                + "it is relative to that file. Default: none."
        )
        static let servers = ConfigKey("servers", "The PostgreSQL servers by name.", isScalar: false)
        static let all = [width, ahead, pool, patience, migrations, TLS.block, servers]
    }

    enum ShardServer {
        static let url = ConfigKey("url", "The server's URL: postgres://user:password@host:port/database.")
        static let tenants = ConfigKey(
            "tenants",
            "The tenants initially assigned to this server, as one or more ranges such as 1..99999."
        )
        static let replicas = ConfigKey(
            "replicas",
            "The URLs of the server's read replicas. Queries use them in turn."
        )
        static let all = [url, tenants, replicas, TLS.block]
    }
}
