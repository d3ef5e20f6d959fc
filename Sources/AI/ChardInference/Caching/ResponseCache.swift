import ChardIO
import ChardRedis
import Logging
import Synchronization

/// Answers in two levels: in this process, and in Redis for all workers.
///
/// It never fails: while Redis is away there is only the first level, and nobody waits for it longer than a moment.
final class ResponseCache: Sendable {
    private let settings: CacheSettings
    private let redis: RedisClient?
    private let prefix: String
    private let cipher: (any CacheCipher)?
    private let logger: Logger
    private let local: Mutex<LRUCache>

    /// A cache that is slower than this is not worth asking.
    private static let timeout = Duration.milliseconds(500)

    init(_ settings: CacheSettings, redis: RedisClient?, prefix: String, cipher: (any CacheCipher)?, logger: Logger) {
        self.settings = settings
        self.redis = redis
        // A worker without the keys must not take a ciphertext for an answer.
        self.prefix = cipher == nil ? prefix : prefix + "encrypted:"
        self.cipher = cipher
        self.logger = logger
        local = Mutex(LRUCache(maxBytes: settings.localBytes))
    }

    /// What this process has.
    func local(_ key: String) -> [UInt8]? {
        guard settings.isOn else { return nil }
        return local.withLock { $0.value(for: key, now: .now) }
    }

    /// Whether this process or Redis has a key.
    func contains(_ key: String) async -> Bool {
        if local(key) != nil { return true }
        guard settings.isOn, let redis else { return false }
        let replies = try? await redis.pipeline([RedisCommand("EXISTS", key: prefix + key)], timeout: Self.timeout)
        return replies?.first?.integer == 1
    }

    /// What Redis has, for each key or nil. It is kept here from now on.
    ///
    /// - Parameter formerKeys: For each key, the one that an earlier release has used instead, if any.
    func shared(_ keys: [String], formerKeys: [String?] = []) async -> [[UInt8]?] {
        guard settings.isOn, let redis, !keys.isEmpty else { return Array(repeating: nil, count: keys.count) }
        let former = formerKeys.enumerated().compactMap { index, key in key.map { (index: index, key: $0) } }
        let commands = (keys + former.map(\.key)).map { RedisCommand("GET", key: prefix + $0) }
        do {
            var found = try await redis.pipeline(commands, timeout: Self.timeout).map(\.bytes)
            if let cipher { found = found.map { $0.flatMap(cipher.decrypt) } }
            for (one, value) in zip(former, found[keys.count...]) { found[one.index] = found[one.index] ?? value }
            found.removeLast(former.count)
            for case (let key, let value?) in zip(keys, found) { keep(value, key) }
            return found
        } catch {
            logger.debug("the cache in Redis can't be read: \(error)")
            return Array(repeating: nil, count: keys.count)
        }
    }

    /// Keeps answers in both levels; returns when Redis has them, or is found to be away.
    ///
    /// - Parameter isShared: False keeps them only in this process.
    func store(_ values: [(key: String, value: [UInt8])], isShared: Bool = true) async {
        guard settings.isOn else { return }
        let values = values.filter { $0.value.count <= settings.maxEntry }
        for (key, value) in values { keep(value, key) }
        guard isShared, let redis, !values.isEmpty else { return }
        let lifetime = Int(max(1, settings.redisTTL.nanoseconds / 1_000_000))
        let commands = values.map { RedisCommand("SET", key: prefix + $0.key, cipher?.encrypt($0.value) ?? $0.value, "PX", lifetime) }
        do {
            _ = try await redis.pipeline(commands, timeout: Self.timeout)
        } catch {
            logger.debug("the cache in Redis can't be written: \(error)")
        }
    }

    private func keep(_ value: [UInt8], _ key: String) {
        let expires = MonotonicTime.now.advanced(by: settings.localTTL)
        local.withLock { $0.insert(value, for: key, expires: expires) }
    }
}
