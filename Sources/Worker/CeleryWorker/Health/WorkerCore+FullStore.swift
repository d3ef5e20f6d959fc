import ChardRedis

/// Reports a full Redis. The worker's own writes still pass, so otherwise only senders would notice.
extension WorkerCore {
    private struct StoreIsFull: ErrorWithRemedy, CustomStringConvertible {
        let url: RedisURL

        var description: String { "Redis at \(url) has reached its maxmemory, and rejects new data" }
        var remedy: String? { "raise maxmemory, add workers, or let results expire sooner" }
    }

    /// Records a failure if Redis has rejected a write since the last call.
    func noteFullStore() {
        guard let client = celery.store?.client, client.fullServer.takeRejection() else { return }
        troubles.note("writing to Redis", StoreIsFull(url: client.url), isBypassed: true, isWarning: true)
    }

    /// Asks Redis whether it is full, because a worker may have nothing to write.
    func probeStoreMemory() async {
        guard let store = celery.store else { return }
        // With XX nothing is stored.
        let probe = RedisCommand("SET", key: store.commands.globalPrefix + "chard-probe", "1", "XX")
        _ = try? await store.client.send(probe, timeout: .seconds(1), whenFull: .reject)
        noteFullStore()
    }
}
