import ChardIO
import ChardMonitorModel
import ChardWeb
import Foundation

/// A password as the settings hold it: as it is, or as a hash (scrypt, RFC 7914).
enum StoredPassword: Sendable, Hashable {
    case plain(String)
    /// `scrypt:N:r:p:salt:hash`, salt and hash in base 64 for URLs.
    case scrypt(rounds: Int, blockSize: Int, parallelism: Int, salt: Data, hash: Data)

    /// Nil: it begins as a hash does, and is none.
    init?(_ text: String) {
        guard text.hasPrefix("scrypt:") else {
            self = .plain(text)
            return
        }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 6, let rounds = Int(parts[1]), (2...1 << 20).contains(rounds),
            rounds.nonzeroBitCount == 1, let blockSize = Int(parts[2]), (1...32).contains(blockSize),
            let parallelism = Int(parts[3]), (1...16).contains(parallelism),
            let salt = Base64URL.decode(parts[4]), let hash = Base64URL.decode(parts[5]), hash.count == 32
        else { return nil }
        self = .scrypt(rounds: rounds, blockSize: blockSize, parallelism: parallelism, salt: salt, hash: hash)
    }

    /// The text for the settings: 32 MiB and about a tenth of a second for each guess
    /// (https://cheatsheetseries.owasp.org/cheatsheets/Password_Storage_Cheat_Sheet.html).
    static func hash(_ password: String) throws -> String {
        let salt = Data((0..<16).map { _ in UInt8.random(in: 0...255) })
        let (rounds, blockSize, parallelism) = (1 << 15, 8, 1)
        let hash = try derive(password, salt, rounds, blockSize, parallelism)
        return "scrypt:\(rounds):\(blockSize):\(parallelism):\(Base64URL.encode(salt)):\(Base64URL.encode(hash))"
    }

    /// In a time that tells nothing of the password but how it is stored.
    func matches(_ password: String) -> Bool {
        switch self {
        case .plain(let text): TokenDigest(of: password) == TokenDigest(of: text)
        case .scrypt(let rounds, let blockSize, let parallelism, let salt, let hash):
            (try? Self.derive(password, salt, rounds, blockSize, parallelism)).map {
                TokenDigest(of: Base64URL.encode($0)) == TokenDigest(of: Base64URL.encode(hash))
            } ?? false
        }
    }

    private static func derive(
        _ password: String,
        _ salt: Data,
        _ rounds: Int,
        _ blockSize: Int,
        _ parallelism: Int
    ) throws -> Data {
        let key = Digest.scrypt(
            Array(password.utf8),
            salt: Array(salt),
            rounds: rounds,
            blockSize: blockSize,
            parallelism: parallelism
        )
        guard let key else {
            throw MonitorError("cannot hash the password: not enough memory for these scrypt parameters")
        }
        return Data(key)
    }
}

/// For the command line.
package enum MonitorPassword {
    /// What the settings hold instead of the password.
    package static func hash(_ password: String) throws -> String { try StoredPassword.hash(password) }
}
