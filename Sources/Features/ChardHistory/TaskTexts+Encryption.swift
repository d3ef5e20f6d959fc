import ChardCrypto

/// With encryption, the history stores each text as a ciphertext, and its words stay out of the search index.
extension TaskRow.Texts {
    func encrypted(with keys: KeyRing) -> Self {
        var texts = mapping { keys.encryptOnce($0) }
        texts.exception = exception.map { EncryptedException.text($0, keys) }
        return texts
    }

    var revealed: Self {
        var texts = mapping(Ciphertext.revealed)
        texts.exception = exception.map(EncryptedException.revealed)
        return texts
    }

    /// The part of the stored texts that the index has.
    var searchable: Self {
        var texts = mapping { Ciphertext.matches($0.utf8) ? nil : $0 }
        texts.exception = exception.map { EncryptedException.parts($0)?.kind ?? $0 }
        return texts
    }

    /// Transforms every text but the exception, which has its own format.
    private func mapping(_ change: (String) -> String?) -> Self {
        var texts = self
        for field in [\Self.args, \.kwargs, \.result, \.traceback] {
            texts[keyPath: field] = self[keyPath: field].flatMap(change)
        }
        return texts
    }
}

/// The stored form of an exception in an encrypted history: its type, `(`, and the ciphertext of the whole exception.
/// SQL can thus still group failures by their type.
enum EncryptedException {
    static func text(_ exception: String, _ keys: KeyRing) -> String {
        guard parts(exception) == nil else { return exception }
        let kind = exception.prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." }
        let isCall = exception[kind.endIndex...].first == "("
        return "\(isCall ? kind : "")(\(keys.encryptOnce(exception))"
    }

    static func revealed(_ stored: String) -> String {
        parts(stored).map { Ciphertext.revealed($0.ciphertext) } ?? stored
    }

    fileprivate static func parts(_ stored: String) -> (kind: String, ciphertext: String)? {
        guard let open = stored.utf8.firstIndex(of: UInt8(ascii: "(")) else { return nil }
        let rest = stored.utf8[open...].dropFirst()
        guard Ciphertext.matches(rest) else { return nil }
        return (String(decoding: stored.utf8[..<open], as: UTF8.self), String(decoding: rest, as: UTF8.self))
    }
}
