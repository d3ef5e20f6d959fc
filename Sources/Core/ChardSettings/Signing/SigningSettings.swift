import ChardCrypto

/// How messages are signed and verified (`signing:` in queues.yaml).
package struct SigningSettings: Sendable {
    package enum Mode: String, Sendable, CaseIterable {
        /// For a migration: a signature is verified if there is one.
        case optional
        case required
        /// Headers and destination must be signed too, and a message runs only once.
        case strict
    }

    static let maxAges = Duration.seconds(1) ... .seconds(365 * 86_400)

    /// The paths. Key and certificate are nil for a program that only verifies.
    package let key: String?
    package let certificate: String?
    package let trusted: String
    package let signer: Signer?
    package let trustedSigners: TrustedSigners
    package let digest: SignatureDigest
    package let mode: Mode
    package let signsHeaders: Bool
    package let signsEvents: Bool
    package let maxAge: Duration

    /// Nil if signing is off or its settings are wrong.
    init?(reading reader: SettingsReader) {
        let keys = ConfigKeys.Signing.self
        let key = reader.keyFilePath(keys.key)
        let certificate = reader.keyFilePath(keys.certificate)
        let trusted = reader.keyFilePath(keys.trusted)
        let password = reader.text(keys.keyPassword)
        digest = reader.choice(keys.digest, of: SignatureDigest.self) ?? .sha256
        let mode = reader.choice(keys.mode, of: Mode.self) ?? .required
        let signsHeaders = reader.flag(keys.signHeaders) ?? (mode == .strict)
        let signsEvents = reader.flag(keys.events) ?? false
        self.mode = mode
        self.signsHeaders = signsHeaders
        self.signsEvents = signsEvents
        maxAge = reader.duration(keys.maxAge, in: Self.maxAges) ?? .seconds(3 * 86_400)
        guard keys.all.contains(where: reader.has) else { return nil }

        if mode == .strict, !signsHeaders { reader.problem("must be true in strict mode", keys.signHeaders) }
        let signs =
            mode != .optional || signsHeaders || signsEvents || [key, certificate, password].contains { $0 != nil }
        for (name, value) in [(keys.key, key), (keys.certificate, certificate)] where signs && value == nil {
            reader.problem("is missing; signing needs a key and its certificate", name)
        }
        guard let trusted else {
            reader.problem(
                "is missing; name the folder with the certificates of all producers and workers",
                keys.trusted
            )
            return nil
        }
        self.key = key?.text
        self.certificate = certificate?.text
        self.trusted = trusted.text
        signer = Self.signer(key, password, certificate, reader)
        do {
            trustedSigners = try TrustedSigners(path: trusted.text)
        } catch {
            reader.problem(error.description, keys.trusted, at: trusted)
            return nil
        }
        if let signer, !trustedSigners.contains(signer.id) {
            reader.context.warning(
                "signing.certificate is not in signing.trusted, so a worker would reject its own retries; copy it there"
            )
        }
    }

    /// Whether a Python app with these settings signs its messages as `other` asks for.
    func fulfils(_ other: SigningSettings) -> Bool {
        if other.key != nil, key == nil { return false }
        return (signsEvents || !other.signsEvents) && digest == other.digest && maxAge == other.maxAge
    }

    private static func signer(
        _ key: SettingsReader.Value?,
        _ password: SettingsReader.Value?,
        _ certificate: SettingsReader.Value?,
        _ reader: SettingsReader
    ) -> Signer? {
        guard let key, let certificate else { return nil }
        do {
            return try Signer(keyPath: key.text, password: password?.text, certificatePath: certificate.text)
        } catch {
            reader.problem(error.description, ConfigKeys.Signing.key, at: key)
            return nil
        }
    }
}
