import ChardIO
import ChardWeb
import Foundation

/// Signs what browsers keep for us (HMAC-SHA256), so that nobody else can have written it. It hides nothing.
struct Seal: Sendable {
    private let key: [UInt8]

    /// - Parameter secret: Nil: a key of this process alone.
    init(secret: String?) {
        key = secret.map { Digest.sha256(Array($0.utf8)) } ?? Self.randomKey()
    }

    /// The text, readable, with its signature. What was sealed for one purpose opens for no other.
    func seal(_ text: String, for purpose: String) -> String {
        "\(Base64URL.encode(Data(text.utf8))).\(code(text, for: purpose))"
    }

    func open(_ sealed: String, for purpose: String) -> String? {
        let parts = sealed.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, let data = Base64URL.decode(parts[0]), let text = String(data: data, encoding: .utf8),
            isCode(String(parts[1]), of: text, for: purpose)
        else { return nil }
        return text
    }

    /// The signature alone.
    func code(_ text: String, for purpose: String) -> String {
        Base64URL.encode(Data(Digest.hmac(Self.bytes(text, purpose), key: key)))
    }

    /// Compares in constant time.
    func isCode(_ code: String, of text: String, for purpose: String) -> Bool {
        guard let data = Base64URL.decode(code) else { return false }
        return Digest.areEqual(Array(data), Digest.hmac(Self.bytes(text, purpose), key: key))
    }

    private static func bytes(_ text: String, _ purpose: String) -> [UInt8] { Array("\(purpose)\0\(text)".utf8) }

    /// That nobody can guess: the system's generator is one for keys.
    static func randomKey() -> [UInt8] { (0..<32).map { _ in UInt8.random(in: 0...255) } }
}
