import ChardIO

/// Redacts the keys of limits, unique tasks and pauses. A secret key gets a fingerprint, so that two can be
/// distinguished.
extension Redaction {
    /// - Parameter key: A key such as `name=value,name=value`. A value can contain commas, so everything after the
    ///   first secret name is removed.
    package func key(_ key: String) -> String {
        let scalars = key.unicodeScalars
        var nameStart = scalars.startIndex
        for index in scalars.indices where !Self.isPartOfName(scalars[index]) {
            let next = scalars.index(after: index)
            if scalars[index] == "=", isSecret(path: Substring(scalars[nameStart..<index])) {
                return text(String(scalars[..<index])) + "=" + Self.mark + fingerprint(Substring(scalars[next...]))
            }
            nameStart = next
        }
        let shown = text(key)
        return shown == key ? key : "\(shown) \(fingerprint(key[...]))"
    }

    func key(_ value: String, named name: String) -> String {
        isSecret(path: name[...]) ? Self.mark + fingerprint(value[...]) : key(value)
    }

    /// A short hash of a secret. It is keyed, so that a reader cannot check a guess.
    private func fingerprint(_ value: Substring) -> String {
        Digest.hex(Digest.hmac(Array(value.utf8), key: fingerprintKey).prefix(4))
    }

    /// Whether any part of a dotted path, such as `account.token`, is the name of a secret.
    private func isSecret(path: Substring) -> Bool {
        path.split(ascii: ".").contains { isSecret($0.utf8) }
    }

    private static func isPartOfName(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isXIDContinue || scalar == "." || scalar == "-"
    }
}
