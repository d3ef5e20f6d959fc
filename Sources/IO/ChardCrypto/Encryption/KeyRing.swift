import ChardIO
import Synchronization

/// The keys of one key file, which is read again every second while it is in use.
///
/// GCM with random nonces allows 2^32 messages for one key, which a busy cluster sends within days. So the ring encrypts
/// with a subkey that it derives from a random salt, and replaces the salt long before that limit.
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
        /// Never empty. The first is the active key.
        var keys: [EncryptionKey]
        var current: Subkey
        /// By salt, the subkeys of other processes.
        var derived: [[UInt8]: (id: String, bytes: [UInt8])] = [:]
        var nextRead = MonotonicTime.now
        var problem: String?
        var report: (@Sendable (String) -> Void)?
    }

    private static let (mostUses, mostDerived) = (1 << 24, 4096)
    private static let loaded = Mutex<[KeyRing]>([])

    package let path: String
    private let state: Mutex<State>

    private init(path: String, keys: [EncryptionKey]) {
        self.path = path
        state = Mutex(State(keys: keys, current: Subkey(of: keys[0])))
    }

    /// The ring of that file. From now on, its keys decrypt everywhere in this process.
    package static func load(_ path: String) throws(EncryptionKeyFile.Problem) -> KeyRing {
        let keys = try EncryptionKeyFile(path: path).keys
        let ring = loaded.withLock { rings in
            if let known = rings.first(where: { $0.path == path }) { return known }
            rings.append(KeyRing(path: path, keys: keys))
            return rings[rings.count - 1]
        }
        ring.state.withLock { Self.adopt(keys, &$0) }
        return ring
    }

    /// - Parameter report: Called once whenever the file becomes unusable. The previous keys stay in use.
    package func onProblem(_ report: @escaping @Sendable (String) -> Void) { state.withLock { $0.report = report } }

    package var activeID: String { withKeys { $0.keys[0].id } }

    // MARK: Encrypting

    /// - Returns: A `Ciphertext`.
    package func encrypt(_ plain: [UInt8]) -> [UInt8] {
        let subkey = withKeys { state in
            if state.current.uses >= Self.mostUses { state.current = Subkey(of: state.keys[0]) }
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

    /// For text that may have passed through here before, such as the printed arguments of a retry.
    package func encryptOnce(_ text: String) -> String { Ciphertext.matches(text.utf8) ? text : encrypt(text) }

    /// A keyed hash, for names and indexes that must not reveal a value. It changes with the active key.
    package func hash(_ bytes: [UInt8]) -> [UInt8] { withKeys { $0.keys[0] }.hash(bytes) }

    /// The hashes under every key of this process, to look up what `hash` has named.
    package static func hashes(_ bytes: [UInt8]) -> [[UInt8]] {
        loaded.withLock { $0 }.flatMap { $0.withKeys { $0.keys } }.map { $0.hash(bytes) }
    }

    // MARK: Finding keys

    static func subkey(of id: String, salt: [UInt8]) -> [UInt8]? {
        let rings = loaded.withLock { $0 }
        // The sender may have seen a new key in the last second.
        for rereads in [false, true] {
            for ring in rings {
                if let subkey = ring.subkey(of: id, salt: salt, rereads: rereads) { return subkey }
            }
        }
        return nil
    }

    private func subkey(of id: String, salt: [UInt8], rereads: Bool) -> [UInt8]? {
        withKeys(rereads: rereads) { state in
            if let known = state.derived[salt], known.id == id { return known.bytes }
            guard let bytes = state.keys.first(where: { $0.id == id })?.subkey(salt: salt) else { return nil }
            if state.derived.count >= Self.mostDerived { state.derived.removeAll(keepingCapacity: true) }
            state.derived[salt] = (id, bytes)
            return bytes
        }
    }

    private func withKeys<Value: Sendable>(rereads: Bool = false, _ body: (inout State) -> Value) -> Value {
        let now = MonotonicTime.now
        let (value, problem) = state.withLock { state in
            var problem: String?
            if rereads || state.nextRead < now {
                state.nextRead = now.advanced(by: .seconds(1))
                problem = reread(&state)
            }
            return (body(&state), problem)
        }
        // Outside the lock, because a log handler may encrypt something.
        if let problem { state.withLock(\.report)?("\(problem); the previous encryption keys stay in use") }
        return value
    }

    /// Returns a problem that has not been reported yet.
    private func reread(_ state: inout State) -> String? {
        do {
            Self.adopt(try EncryptionKeyFile(path: path).keys, &state)
            state.problem = nil
            return nil
        } catch {
            defer { state.problem = error.description }
            return state.problem == error.description ? nil : error.description
        }
    }

    private static func adopt(_ keys: [EncryptionKey], _ state: inout State) {
        guard keys != state.keys else { return }
        (state.keys, state.current, state.derived) = (keys, Subkey(of: keys[0]), [:])
    }
}
