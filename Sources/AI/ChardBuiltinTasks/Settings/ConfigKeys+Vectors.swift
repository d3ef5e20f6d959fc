import CeleryWorker

extension ConfigKeys {
    enum Vectors {
        static let stores = ConfigKey(
            "stores",
            "The vector stores by name. Their order matters with md5_modulo.",
            isScalar: false
        )
        static let routing = ConfigKey(
            "routing",
            "How collection names are mapped to stores: md5_modulo or consistent (consistent hashing). Default: "
                + "md5_modulo."
        )
        static let metric = ConfigKey(
            "metric",
            "The distance metric for new collections: cosine, euclid or dot. Default: cosine."
        )
        static let spread = ConfigKey(
            "spread",
            "Name patterns of the collections whose points are distributed across all stores, for example `docs-*`."
        )
        static let timeout = ConfigKey(
            "timeout",
            "Timeout for a request to a store, except for a task's writes, 10ms to 10m. Default: 10s."
        )
        static let stateLifetime = ConfigKey(
            "state_lifetime",
            "How long workers cache the layout, 10ms to 1m. It must be the same for all workers. Default: 2s."
        )
        static let keyPrefix = ConfigKey(
            "key_prefix",
            "Follows state.key_prefix in the layout's Redis keys. Default: `chard:vectors:`."
        )
        static let all = [stores, routing, metric, spread, timeout, stateLifetime, keyPrefix]
    }

    enum VectorStoreKeys {
        static let url = ConfigKey(
            "url",
            "The store's URL: chroma://host:port or qdrant://host:port. For TLS, add +https to the scheme."
        )
        static let apiKey = ConfigKey("api_key", "Qdrant's API key, or Chroma's token.")
        static let leaving = ConfigKey(
            "leaving",
            "Whether the store is being removed. It then gets no new data, and a rebalance empties it. Default: "
                + "false."
        )
        static let maxCalls = ConfigKey(
            "max_calls",
            "Maximum number of calls in flight from all workers, 1 to 10000 or none. Default: 4 for Chroma, 32 for "
                + "Qdrant."
        )
        static let all = [url, apiKey, leaving, maxCalls, TLS.block]
    }
}
