import ChardCrypto
import ChardRedis

/// How shared state is stored.
package struct StateOptions: Sendable {
    /// Builds every key and channel.
    package var namespace = RedisNamespace()
    /// The number of the Redis database. ``StateStore`` takes it from its URL.
    var database = 0
    /// How long a session lives after its last change; nil for ever. Default one day.
    package var sessionTTL: Duration? = .seconds(86_400)
    /// Sessions and agents' states of more bytes are compressed (zstd). Default 1,024.
    package var compressAbove = 1_024
    /// Encrypts sessions and agents' states; nil stores them unencrypted.
    package var keys: KeyRing?
    /// The most bytes of a session or of an agent's state, uncompressed. Default 16 MiB.
    package var maxDocumentBytes = 16 << 20
    /// The most bytes of a model's weights; Redis itself takes no more than 512 MB. Default 256 MiB.
    package var maxModelBytes = 256 << 20
    /// How long counts are gathered in the process before they go to Redis. Default 1 s.
    package var metricsInterval: Duration = .seconds(1)
    /// How long one call may take in all. Default 10 s.
    package var timeout: Duration = .seconds(10)
    package var onDenial: RedisDenialHandler?

    package init() {}

    /// The JSON fields that every announcement has; see ``ChangeReader``.
    var origin: String { #""db": \#(database), "app": "\#(namespace.mark)""# }

    /// A random ID for one write, followed by the app's mark.
    func newWriter() -> String { StateEnvelope.newWriter() + namespace.mark }

    /// The key of a name such as `session:7:data`.
    func key(_ name: String, on client: RedisClient) async throws(StateError) -> String {
        try await prefixes(of: [name], on: client)[0] + name
    }

    func prefixes(of names: [String], on client: RedisClient) async throws(StateError) -> [String] {
        do throws(RedisError) {
            return try await namespace.prefixes(of: names, on: client, timeout: timeout)
        } catch {
            throw StateError.from(error, key: namespace.prefix + (names.first ?? ""))
        }
    }
}
