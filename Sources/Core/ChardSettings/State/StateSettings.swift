import ChardIO
import ChardRedis

/// Where sessions and other shared state are kept (`state:` in queues.yaml).
public struct StateSettings: Sendable {
    /// The Redis for shared state, or nil to use the result backend's.
    package var url: RedisURL?
    /// `state.key_prefix`, including the environment's part. If it is nil, the result backend's prefix applies.
    package var ownPrefix: String?
    /// How long a session is kept after its last write; nil for no limit.
    public var sessionTTL: Duration? = .seconds(86_400)
    /// Sessions and agent states that are larger than this many bytes are compressed.
    public var compressAbove = 1_024
    /// The most memory for a worker's cached sessions, in bytes. 0 turns the cache off.
    public var cacheSize = 64 << 20
    /// How long a worker uses a cached session before it reads it from Redis again.
    public var cacheMaxAge = Duration.seconds(300)

    /// The header or keyword argument that contains a task's session ID.
    package static let sessionKey = "session_id"
}

extension StateSettings: SettingsSection {
    package static let key = ConfigKey("state", "Sessions, agents, models and metrics in Redis.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.State.all

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.State.self
        url = Self.url(reader)
        ownPrefix = Self.keyPrefix(reader).map(reader.context.deployment.redisPrefix)
        if let ttl = reader.optionalDuration(keys.sessionTTL, in: .seconds(1) ... .seconds(315_360_000)) {
            sessionTTL = ttl.value
        }
        compressAbove = reader.size(keys.compressAbove, in: 0...(1 << 30)) ?? compressAbove
        cacheSize = reader.size(keys.cacheSize, in: 0...(1 << 40)) ?? cacheSize
        cacheMaxAge = reader.duration(keys.cacheMaxAge, in: .seconds(1) ... .seconds(86_400)) ?? cacheMaxAge
    }

    private static func keyPrefix(_ reader: SettingsReader) -> String? {
        let key = ConfigKeys.State.keyPrefix
        guard let value = reader.text(key) else {
            // `none` selects an empty prefix, while a missing value selects the result backend's.
            return reader.value(key)?.isNone == true ? "" : nil
        }
        let prefix = value.untrimmed ?? value.text
        if prefix.contains(where: { "{}".contains($0) }), !RedisSlot.hasTag(prefix) {
            reader.problem("has a brace but no hash tag; use a prefix such as shop: or {shop}", key, at: value)
        }
        return prefix
    }

    private static func url(_ reader: SettingsReader) -> RedisURL? {
        let key = ConfigKeys.State.url
        let block = reader.tlsBlock()
        if let value = reader.text(key) { return reader.redisURL(value, key, tls: block) }
        if block.ownPath != nil {
            reader.problem("needs state.url; without it, result_backend.tls applies", ConfigKeys.TLS.block)
        }
        return nil
    }
}

extension WorkerConfiguration {
    /// The settings for sessions and other shared state.
    public var state: StateSettings {
        get { section(StateSettings.self) }
        set { sections[StateSettings.key.name] = newValue }
    }

    /// The namespace that builds the Redis keys of shared state, inference and vectors.
    package func stateNamespace(backend: RedisClient? = nil) -> RedisNamespace {
        RedisNamespace(
            keyPrefix: resultBackend.keyPrefix,
            environmentPrefix: resultBackend.environmentPrefix,
            ownPrefix: state.ownPrefix,
            backend: backend
        )
    }

    /// A section's own key prefix without the environment's part, which ``stateNamespace(backend:)`` adds.
    package func stateName(_ keyPrefix: String) -> String { String(keyPrefix.trimmingPrefix(environment.keyPrefix)) }
}
