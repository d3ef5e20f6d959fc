import CeleryProtocol
import ChardCrypto

/// The stored format of a task's state when encryption is on.
///
/// Redis scripts read the status and the time of a failure, so these two stay readable beside the ciphertext of the
/// whole document:
///
///     {"status": "FAILURE", "encrypted": "chard:1:…", "date_done": "…"}
///
/// Other values, such as the parts of a chord, are only a ciphertext.
package enum EncryptedResult {
    private static let statusPrefix = Array(#"{"status": ""#.utf8)
    private static let ciphertextPrefix = Array(#", "encrypted": ""#.utf8)
    private static let quote = UInt8(ascii: "\"")
    private static let successPrefix = statusPrefix + #"SUCCESS""#.utf8
    /// Room for the keys, the quotes and the date around the ciphertext.
    private static let framingSize = 72

    package static func encrypt(_ document: [UInt8], with keys: KeyRing) -> [UInt8] {
        let ciphertext = keys.encrypt(document)
        guard let end = endOfStatus(in: document) else { return ciphertext }

        var bytes: [UInt8] = []
        bytes.reserveCapacity(end + ciphertext.count + Self.framingSize)
        bytes += document[..<end]
        bytes += ciphertextPrefix
        bytes += ciphertext
        bytes.append(quote)
        if !document.starts(with: successPrefix),
            let date = (try? JSONParser.parse(document))?["date_done"]?.stringValue
        {
            bytes += #", "date_done": "#.utf8
            bytes += JSONWriter.bytes(.string(date))
        }
        bytes.append(UInt8(ascii: "}"))
        return bytes
    }

    /// Decrypts a stored value. An unencrypted value is returned unchanged.
    static func decrypt(_ stored: [UInt8]) throws(DecryptionError) -> [UInt8] {
        guard let end = endOfStatus(in: stored) else { return try Ciphertext.decryptIfNeeded(stored) }
        guard stored[end...].starts(with: ciphertextPrefix) else { return stored }
        return try Ciphertext.decrypt(stored[(end + ciphertextPrefix.count)...].prefix { $0 != quote })
    }

    /// The position after the status's closing quote.
    private static func endOfStatus(in document: [UInt8]) -> Int? {
        guard document.starts(with: statusPrefix) else { return nil }
        var index = statusPrefix.count
        while index < document.count {
            if document[index] == quote { return index + 1 }
            index += document[index] == UInt8(ascii: "\\") ? 2 : 1
        }
        return nil
    }
}

extension DecryptionError: ErrorWithRemedy {
    package var remedy: String? { isMissingKey ? "add the key to that file, which needs no restart" : nil }
    package var isPermanent: Bool { !isMissingKey }
}
