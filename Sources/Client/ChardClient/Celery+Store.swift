import ChardRedis
import Logging
import Synchronization

extension Celery {
    private static let storeCheckTimeout = Duration.seconds(2)

    /// The Redis that holds limits, pauses, revocations and the rest of Chard's own state: the result backend, or else
    /// under `-A` the Redis broker. Nil without either, and after ``checkStore()`` has found it denied.
    ///
    /// The states of tasks are only in ``results``.
    package var store: RedisResults? {
        guard let brokerStore else { return results }
        return brokerStore.isDenied ? nil : brokerStore
    }

    /// Gives up a store in the broker if the broker's ACL denies it. The process then works as without Redis.
    ///
    /// An outage decides nothing, so call it again once the broker is available.
    package func checkStore() async {
        guard let brokerStore, await !missingStorePermissions().isEmpty else { return }
        guard !brokerStore.denied.exchange(true, ordering: .relaxed) else { return }
        logger.info(
            """
            the broker's user may not use Chard's store, so pauses are unavailable and revocations stay in memory; \
            see docs/security/permissions.md
            """
        )
    }

    /// The commands of a store in the broker that the broker's user may not run. Empty during an outage.
    package func missingStorePermissions() async -> [String] {
        guard let brokerStore else { return [] }
        if let known = storeDenials.withLock({ $0 }) { return known }

        // The store's own client cannot connect if it may not load its scripts.
        let client = RedisClient(url: brokerStore.client.url)
        defer { client.close() }
        let needed = Self.storeCommands(on: brokerStore.commands.namespace.revocationChannel)
        guard let denied = try? await client.denied(among: needed, timeout: Self.storeCheckTimeout) else { return [] }

        let missing = denied.map { $0.prefix(2).joined(separator: " ") }
        storeDenials.withLock { $0 = missing }
        return missing
    }

    /// One command of each kind that the store needs. `name` stands for its keys and for its channels.
    private static func storeCommands(on name: String) -> [[String]] {
        [
            ["GET", name], ["MGET", name], ["EXPIRE", name, "1"], ["HSCAN", name, "0"],
            ["ZREMRANGEBYRANK", name, "0", "0"], ["PUBLISH", name, "1"], ["SUBSCRIBE", name], ["MULTI"],
            ["SCRIPT", "LOAD", "return 1"],
        ]
    }
}
