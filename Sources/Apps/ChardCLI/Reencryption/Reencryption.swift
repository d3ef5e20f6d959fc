import CeleryWorker
import ChardCrypto
import ChardPostgres
import ChardRedis
import ProcessEngine

/// One pass over the stored values, which counts their ciphertexts and may replace those of older keys.
///
/// It needs no knowledge of the values, because a ciphertext can be found and replaced as text. Each replacement is a
/// compare-and-swap, so that it never undoes a worker's write.
final class Reencryption {
    /// The use of one key in one kind of store.
    struct Use: Hashable, Comparable {
        let store: String
        let keyID: String

        static func < (left: Use, right: Use) -> Bool { (left.store, left.keyID) < (right.store, right.keyID) }
    }

    let configuration: WorkerConfiguration
    private let keys: KeyRing?
    /// The number of ciphertexts that the pass has seen so far.
    private var uses: [Use: Int] = [:]

    /// - Parameter keys: The keys whose active one encrypts the values again, or nil to only count them.
    init(_ configuration: WorkerConfiguration, to keys: KeyRing?) {
        self.configuration = configuration
        self.keys = keys
    }

    /// Scans Redis and the process database.
    ///
    /// - Returns: How many ciphertexts each key had, or nil if no store is configured.
    func run() async throws -> [Use: Int]? {
        let servers = Set([configuration.store.url, configuration.state.url].compactMap { $0 })
        let database = configuration.section(ProcessSettings.self).url
        guard !servers.isEmpty || database != nil else { return nil }
        for url in servers { try await scan(url) }
        if let database { try await scan(database) }
        return uses
    }

    /// Counts the ciphertexts in a value, and encrypts those of older keys again. A ciphertext that cannot be read is
    /// left alone.
    ///
    /// - Returns: The new value, or nil if nothing in it changes.
    func countAndReencrypt(_ value: [UInt8], in store: String) -> [UInt8]? {
        var replaced: [UInt8]?
        // Replacing from the end keeps the earlier ranges valid.
        for (range, id) in Ciphertext.all(in: value).reversed() {
            uses[Use(store: store, keyID: id), default: 0] += 1
            guard let keys, id != keys.activeID, let plain = try? Ciphertext.decrypt(value[range]) else { continue }
            replaced = replaced ?? value
            replaced?.replaceSubrange(range, with: keys.encrypt(plain))
        }
        return replaced
    }
}
