import Foundation

extension SettingsReader {
    /// The path of a key or certificate file. Errors quote paths, so a file's content in its place is rejected unquoted.
    package func keyFilePath(_ key: ConfigKey) -> Value? {
        guard let value = text(key) else { return nil }
        let isEncryptionKey = value.text.hasSuffix("=") && Data(base64Encoded: value.text)?.count == 32
        guard isEncryptionKey || value.text.contains("-----BEGIN") || value.text.contains(where: \.isNewline) else {
            return value
        }
        let advice = value.isHidden ? "; put the path in \(value.source.dropLast(ConfigKeys.fileSuffix.count))" : ""
        problem("must be the path of a file, not its content\(advice)", key, at: value)
        return nil
    }
}
