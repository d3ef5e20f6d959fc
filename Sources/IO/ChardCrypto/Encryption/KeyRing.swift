import ChardIO
import Synchronization

/// The keys of one key file, which is read again every second while it is in use.
///
/// GCM with random nonces allows 2^32 messages for one key, which a busy cluster sends within days. So the ring
/// encrypts with a subkey that it derives from a random salt, and replaces the salt long before that limit.
package final class KeyRing: Sendable {
    private struct Subkey {
        let header: [UInt8]
        let salt: [UInt8]
        let bytes: [UInt8]
        var uses = 0

        init(of key: EncryptionKey) {
            header = Ciphertext.header(keyID: key.id)
            salt = AESGCM.random(Ciphertext.saltSize)
            bytes = key.subkey(salt: salt)
        }
    }

    private struct State {
        /// The keys in the file, of which there is at least one. The first is the active key.
        var keys: [EncryptionKey]
        /// The subkey that encrypts.
        var current: Subkey
        /// The cached subkeys for decrypting, by salt.
        var derived: [[UInt8]: (id: String, bytes: [UInt8])] = [:]
        var nextRead = MonotonicTime.now
        /// Why the file could not be read the last time, so that the same problem is reported only once.
        var problem: String?
        var report: (@Sendable (String) -> Void)?

        /// Switches to the keys of the file, and drops the subkeys of the previous ones.
        mutating func adopt(_ newKeys: [EncryptionKey]) {
            guard newKeys != keys else { return }
            keys = newKeys
            current = Subkey(of: newKeys[0])
            derived = [:]
        }
    }

    private static let rereadInterval = Duration.seconds(1)
    private static let maxSubkeyUses = 1 << 24
    private static let maxCachedSubkeys = 4096
    /// All rings of this process.
    private static let loaded = Mutex<[KeyRing]>([])

    package let path: String
    private let state: Mutex<State>

    private init(path: String, keys: [EncryptionKey]) {
        self.path = path
        state = Mutex(State(keys: keys, current: Subkey(of: keys[0])))
    }

    /// Returns the ring of a key file. From now on, its keys are used for decrypting everywhere in this process.
    package static func load(_ path: String) throws(EncryptionKeyFile.Problem) -> KeyRing {
        let keys = try EncryptionKeyFile(path: path).keys
        let ring = loaded.withLock { rings in
            if let existing = rings.first(where: { $0.path == path }) { return existing }
            let ring = KeyRing(path: path, keys: keys)
            rings.append(ring)
            return ring
        }
        ring.state.withLock { $0.adopt(keys) }
        return ring
    }

    /// - Parameter report: Called once whenever the file becomes unusable. The previous keys stay in use.
    package func onProblem(_ report: @escaping @Sendable (String) -> Void) { state.withLock { $0.report = report } }

    /// The ID of the key that encrypts.
    package var activeID: String { withKeys { $0.keys[0].id } }

    // MARK: Encrypting

    /// Encrypts bytes with the active key, in the format of `Ciphertext`.
    package func encrypt(_ plain: [UInt8]) -> [UInt8] {
        let subkey = withKeys { state in
            if state.current.uses >= Self.maxSubkeyUses { state.current = Subkey(of: state.keys[0]) }
            state.current.uses += 1
            return state.current
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Ciphertext.saltSize + AESGCM.nonceSize + plain.count + AESGCM.tagSize)
        bytes += subkey.salt
        AESGCM.encrypt(plain[...], key: subkey.bytes, authenticating: subkey.header, to: &bytes)
        return Base64Text.encode(bytes, after: subkey.header)
    }

    package func encrypt(_ text: String) -> String { String(decoding: encrypt(Array(text.utf8)), as: UTF8.self) }

    /// Encrypts text unless it is already encrypted, as the printed arguments of a retry are.
    package func encryptOnce(_ text: String) -> String { Ciphertext.matches(text.utf8) ? text : encrypt(text) }

    /// A keyed hash, for names and indexes that must not reveal a value. It changes with the active key.
    package func hash(_ bytes: [UInt8]) -> [UInt8] { withKeys { $0.keys[0] }.hash(bytes) }

    /// The hashes under every key of this process, for looking up something that `hash` has named.
    package static func hashes(_ bytes: [UInt8]) -> [[UInt8]] {
        let rings = loaded.withLock { $0 }
        let keys = rings.flatMap { ring in ring.withKeys { $0.keys } }
        return keys.map { $0.hash(bytes) }
    }

    // MARK: Finding keys

    /// Finds the AES key for a ciphertext's key ID and salt, in any ring of this process.
    static func subkey(of id: String, salt: [UInt8]) -> [UInt8]? {
        let rings = loaded.withLock { $0 }
        // The second pass reads the files again, because the sender may have seen a new key within the last second.
        for forceReread in [false, true] {
            for ring in rings {
                if let subkey = ring.subkey(of: id, salt: salt, forceReread: forceReread) { return subkey }
            }
        }
        return nil
    }

    private func subkey(of id: String, salt: [UInt8], forceReread: Bool) -> [UInt8]? {
        withKeys(forceReread: forceReread) { state in
            if let existing = state.derived[salt], existing.id == id { return existing.bytes }
            guard let bytes = state.keys.first(where: { $0.id == id })?.subkey(salt: salt) else { return nil }
            if state.derived.count >= Self.maxCachedSubkeys { state.derived.removeAll(keepingCapacity: true) }
            state.derived[salt] = (id, bytes)
            return bytes
        }
    }

    /// Runs `body` under the lock, after reading the file again if that is due.
    private func withKeys<Value: Sendable>(forceReread: Bool = false, _ body: (inout State) -> Value) -> Value {
        let now = MonotonicTime.now
        let (value, problem) = state.withLock { state in
            var problem: String?
            if forceReread || state.nextRead < now {
                state.nextRead = now.advanced(by: Self.rereadInterval)
                problem = reread(&state)
            }
            return (body(&state), problem)
        }
        // The problem is reported outside the lock, because a log handler may encrypt something.
        if let problem { state.withLock(\.report)?("\(problem); the previous encryption keys stay in use") }
        return value
    }

    /// Reads the file again. Returns a problem if there is one that has not been reported yet.
    private func reread(_ state: inout State) -> String? {
        do {
            state.adopt(try EncryptionKeyFile(path: path).keys)
            state.problem = nil
            return nil
        } catch {
            let isNew = state.problem != error.description
            state.problem = error.description
            return isNew ? error.description : nil
        }
    }
}
