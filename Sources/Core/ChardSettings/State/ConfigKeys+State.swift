extension ConfigKeys {
    package enum State {
        static let url = ConfigKey("url", "The Redis URL for shared state. Default: result_backend.url.")
        static let keyPrefix = ConfigKey(
            "key_prefix",
            "Prefix for the keys of shared state, inference and vectors, or none. Default: result_backend.key_prefix."
        )
        static let sessionTTL = ConfigKey(
            "session_ttl",
            "How long a session is kept after its last change, or none to keep it forever. Default: 1d."
        )
        static let compressAbove = ConfigKey(
            "compress_above",
            "Size in bytes above which sessions and agent states are compressed. Default: 1024."
        )
        static let cacheSize = ConfigKey(
            "cache_size",
            "Maximum memory for the sessions that a worker caches, or 0 to turn the cache off. Default: 64MiB."
        )
        static let cacheMaxAge = ConfigKey(
            "cache_max_age",
            "How long a worker uses a cached session before it reads it from Redis again, 1s to 1d. Default: 5m."
        )
        package static let all = [url, keyPrefix, sessionTTL, compressAbove, cacheSize, cacheMaxAge, TLS.block]
    }
}
