import ChardIO

/// The keys of limits, unique tasks and pauses. A secret one gets a fingerprint, so that two can be told apart.
extension Redaction {
    /// - Parameter key: Such as `name=value,name=value`. A value can contain commas, so all is removed after the
    ///   first secret name.
    func key(_ key: String) -> String {
        let secret = key.matches(of: /[\w.-]+=?/).first {
            $0.output.last == "=" && isSecret(path: $0.output.dropLast())
        }
        if let end = secret?.range.upperBound {
            return text(String(key[..<end].dropLast())) + "=" + Self.mark + fingerprint(key[end...])
        }
        let shown = text(key)
        return shown == key ? key : "\(shown) \(fingerprint(key[...]))"
    }

    func key(_ value: String, named name: String) -> String {
        isSecret(path: name) ? Self.mark + fingerprint(value[...]) : key(value)
    }

    /// Keyed, so that a reader cannot check a guess.
    private func fingerprint(_ value: Substring) -> String {
        Digest.hex(Digest.hmac(Array(value.utf8), key: fingerprintKey).prefix(4))
    }

    /// - Parameter path: Such as `account.token`.
    private func isSecret(path: some StringProtocol) -> Bool {
        path.split(separator: ".").contains { isSecret($0.utf8) }
    }
}
