import ChardRedis

/// Chard's *store* is the Redis that holds limits, pauses, revocations and the rest of Chard's own state.
///
/// `python/chard_worker/_storage/store.py` is the counterpart.
extension WorkerConfiguration {
    /// Whether the store is the app's Redis broker, because Chard has no Redis for results.
    package var isStoreInBroker: Bool { python != nil && resultBackend.url == nil && brokerCanBeStore }

    /// With several broker URLs, workers may be on different servers and share no store. Sentinel has one URL.
    var brokerCanBeStore: Bool { broker.isRedis && broker.urls.count == 1 }

    /// The server and the key prefix of the store. Its URL is nil without any Redis.
    package var store: ResultBackendSettings {
        guard isStoreInBroker else { return resultBackend }
        var store = ResultBackendSettings()
        store.url = broker.urls.first?.redis
        store.keyPrefix = broker.redis.keyPrefix + RedisNamespace.ownResults
        // No earlier release has stored keys here, so there are no former keys to look for.
        store.environmentPrefix = broker.redis.keyPrefix
        store.expires = resultBackend.expires
        store.timeout = resultBackend.timeout
        return store
    }
}
