import ChardIO
import Foundation

/// A connection's `tls` block, combined with the blocks that it inherits from.
///
/// A section reads its block with `SettingsReader.tlsBlock(over:)`. Each key that the block does not set comes from the
/// enclosing section's block, if one is passed, and otherwise from the top-level block.
package struct TLSBlock: Sendable, Hashable {
    package var settings = TLSSettings()
    /// Whether any block sets something, the shared one included.
    package private(set) var isSet = false
    /// The path of the nearest block that sets something. Nil if that is the shared one, or if there is none.
    package private(set) var ownPath: String?

    package init() {}

    /// Reads the top-level block, from which all others inherit.
    package init(shared root: SettingsReader) {
        let keys = ConfigKeys.TLS.self
        let reader = root.section(ConfigKeys.Root.tls, known: keys.shared)
        settings.read(reader)
        settings.requiresClientCertificate = reader.flag(keys.requireClientCertificate) ?? false
        isSet = reader.setsAny(keys.all)
    }

    /// Reads a block that overrides `inherited` key by key.
    ///
    /// - Parameter reader: The block's own section.
    package init(reading reader: SettingsReader, over inherited: TLSBlock) {
        self = inherited
        settings.read(reader)
        if reader.setsAny(ConfigKeys.TLS.all) {
            isSet = true
            ownPath = reader.path
        }
    }

    /// The block for destinations that a caller chooses, who must not be able to use the deployment's identity.
    package var withoutClientCertificate: TLSBlock {
        var block = self
        block.settings.certificatePath = nil
        block.settings.keyPath = nil
        return block
    }
}

extension TLSSettings {
    fileprivate mutating func read(_ reader: SettingsReader) {
        let keys = ConfigKeys.TLS.self
        if let value = reader.given(keys.authority) {
            authorityPath = value.text == "system" ? nil : Self.readPath(reader, key: keys.authority)
        }
        readCertificateAndKey(reader)
        if let verifies = reader.flag(keys.verify) {
            verifiesPeer = verifies
            verifiesHostname = verifies
        }
        if let verifies = reader.flag(keys.verifyHostname) {
            if verifies, !verifiesPeer { reader.problem("needs verify: true", keys.verifyHostname) }
            verifiesHostname = verifies
        }
        minimumVersion = reader.choice(keys.minVersion, of: Version.self) ?? minimumVersion
    }

    /// Reads the certificate and its key. They are inherited or replaced only as a pair.
    private mutating func readCertificateAndKey(_ reader: SettingsReader) {
        let keys = ConfigKeys.TLS.self
        let certificate = reader.given(keys.certificate)
        let key = reader.given(keys.key)
        guard certificate != nil || key != nil else { return }

        certificatePath = Self.readPath(reader, key: keys.certificate)
        keyPath = Self.readPath(reader, key: keys.key)
        let hasCertificate = Self.namesFile(certificate)
        let hasKey = Self.namesFile(key)
        if hasKey, !hasCertificate { reader.problem("needs \(keys.certificate.name) as well", keys.key) }
        if hasCertificate, !hasKey { reader.problem("needs \(keys.key.name) as well", keys.certificate) }
    }

    /// Whether a setting is present and is not `none`, which removes an inherited file.
    private static func namesFile(_ value: SettingsReader.Value?) -> Bool {
        guard let value else { return false }
        return !value.isNone
    }

    /// Reads the path of a file, and reports a problem if the file is not readable.
    private static func readPath(_ reader: SettingsReader, key: ConfigKey) -> String? {
        guard let value = reader.keyFilePath(key) else { return nil }
        guard FileManager.default.isReadableFile(atPath: value.text) else {
            reader.problem("cannot read the file \(value.quoted); check its path and permissions", key, at: value)
            return nil
        }
        return value.text
    }
}
