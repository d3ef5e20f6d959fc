import ChardCrypto

/// Encryption of arguments and results wherever they are stored (`encryption:` in queues.yaml).
public struct EncryptionSettings: Sendable {
    /// The keys that decrypt. Nil without a key file.
    package private(set) var ring: KeyRing?
    /// The keys that encrypt. Nil if data is stored unencrypted.
    package private(set) var keys: KeyRing?

    /// The path of the key file; nil if encryption is off.
    public var keyFile: String? { ring?.path }

    /// Creates settings without encryption.
    public init() {}

    /// Reads a key file, which is read again whenever it changes.
    ///
    /// - Parameters:
    ///   - keyFile: A file that `chard encryption add-key` has made.
    ///   - write: False to read encrypted data without encrypting anything.
    /// - Throws: If the file cannot be read, or is not a key file.
    public init(keyFile: String, write: Bool = true) throws {
        ring = try KeyRing.load(keyFile)
        keys = write ? ring : nil
    }

    init(reading reader: SettingsReader) {
        let names = ConfigKeys.Encryption.self
        let write = reader.flag(names.write)
        guard let path = reader.keyFilePath(names.keyFile) else {
            if write == true { reader.problem("needs encryption.key_file", names.write) }
            return
        }
        do {
            self = try EncryptionSettings(keyFile: path.text, write: write ?? true)
        } catch {
            reader.problem("\(error); `chard encryption add-key` creates a key file", names.keyFile, at: path)
        }
    }
}

extension ConfigKeys {
    package enum Encryption {
        static let section = ConfigKey(
            "encryption",
            "Encryption of arguments and results in the broker, Redis, PostgreSQL and the monitor's history.",
            isScalar: false
        )
        static let keyFile = ConfigKey(
            "key_file",
            "The file with the encryption keys. The first key encrypts, and all keys decrypt. Default: none, which turns "
                + "encryption off."
        )
        static let write = ConfigKey(
            "write",
            "Whether to encrypt new data. With false, encrypted data is still read. Default: true if key_file is set."
        )
        static let all = [keyFile, write]

        package static let keyFileVariable = ConfigKeys.environmentName(of: "\(section.name).\(keyFile.name)")
    }
}
