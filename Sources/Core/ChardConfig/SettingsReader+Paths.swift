import Foundation

extension SettingsReader {
    /// Reads the path of a key or certificate file.
    ///
    /// Error messages quote paths. So if the value looks like the file's content, it is rejected without being quoted.
    package func keyFilePath(_ key: ConfigKey) -> Value? {
        guard let value = text(key) else { return nil }
        let isEncryptionKey = value.text.hasSuffix("=") && Data(base64Encoded: value.text)?.count == 32
        let isContent = isEncryptionKey || value.text.contains("-----BEGIN") || value.text.contains(where: \.isNewline)
        guard isContent else { return value }

        let advice = value.isHidden ? "; put the path in \(value.source.dropLast(ConfigKeys.fileSuffix.count))" : ""
        problem("must be the path of a file, not its content\(advice)", key, at: value)
        return nil
    }
}
