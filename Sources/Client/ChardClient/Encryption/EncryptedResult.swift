import CeleryProtocol
import ChardCrypto

/// A task's state as it is stored with encryption. Redis scripts decide by the status and the time of a failure, so these
/// two stay readable beside the ciphertext of the whole document:
///
///     {"status": "FAILURE", "encrypted": "chard:1:…", "date_done": "…"}
///
/// Other values, such as the parts of a chord, are only a ciphertext.
package enum EncryptedResult {
    private static let head = Array(#"{"status": ""#.utf8)
    private static let middle = Array(#", "encrypted": ""#.utf8)
    private static let quote = UInt8(ascii: "\"")
    private static let success = head + #"SUCCESS""#.utf8

    package static func encrypt(_ document: [UInt8], with keys: KeyRing) -> [UInt8] {
        let ciphertext = keys.encrypt(document)
        guard let end = endOfStatus(in: document) else { return ciphertext }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(end + ciphertext.count + 72)
        bytes += document[..<end]
        bytes += middle
        bytes += ciphertext
        bytes.append(quote)
        if !document.starts(with: success), let date = (try? JSONParser.parse(document))?["date_done"]?.stringValue {
            bytes += #", "date_done": "#.utf8
            bytes += JSONWriter.bytes(.string(date))
        }
        bytes.append(UInt8(ascii: "}"))
        return bytes
    }

    /// Returns an unencrypted value unchanged.
    static func decrypt(_ stored: [UInt8]) throws(DecryptionError) -> [UInt8] {
        guard let end = endOfStatus(in: stored) else { return try Ciphertext.decryptIfNeeded(stored) }
        guard stored[end...].starts(with: middle) else { return stored }
        return try Ciphertext.decrypt(stored[(end + middle.count)...].prefix { $0 != quote })
    }

    /// The position after the status's closing quote.
    private static func endOfStatus(in document: [UInt8]) -> Int? {
        guard document.starts(with: head) else { return nil }
        var place = head.count
        while place < document.count {
            if document[place] == quote { return place + 1 }
            place += document[place] == UInt8(ascii: "\\") ? 2 : 1
        }
        return nil
    }
}

extension DecryptionError: ErrorWithRemedy {
    package var remedy: String? { isMissingKey ? "add the key to that file, which needs no restart" : nil }
}
