import ChardCrypto

/// How messages are signed and verified (`signing:` in queues.yaml).
package struct SigningSettings: Sendable {
    /// Which messages are accepted.
    package enum Mode: String, Sendable, CaseIterable {
        /// A signature is verified if there is one. This mode is for a migration.
        case optional
        /// The body must be signed.
        case required
        /// Headers and destination must be signed too, and a message runs only once.
        case strict
    }

    static let maxAges = Duration.seconds(1) ... .seconds(365 * 86_400)
    private static let defaultMaxAge = Duration.seconds(3 * 86_400)

    /// The path of the private key, or nil for a program that only verifies.
    package let key: String?
    /// The path of the key's certificate, or nil for a program that only verifies.
    package let certificate: String?
    /// The folder or pattern of the certificates whose signatures are accepted.
    package let trusted: String
    package let signer: Signer?
    package let trustedSigners: TrustedSigners
    package let digest: SignatureDigest
    package let mode: Mode
    package let signsHeaders: Bool
    package let signsEvents: Bool
    /// How long strict workers accept this program's messages after they are due.
    package let maxAge: Duration

    /// Returns nil if signing is off or its settings are invalid.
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
        maxAge = reader.duration(keys.maxAge, in: Self.maxAges) ?? Self.defaultMaxAge
        guard keys.all.contains(where: reader.has) else { return nil }

        if mode == .strict, !signsHeaders { reader.problem("must be true in strict mode", keys.signHeaders) }
        let hasCredentials = key != nil || certificate != nil || password != nil
        let mustSign = mode != .optional || signsHeaders || signsEvents || hasCredentials
        if mustSign { Self.require(key: key, certificate: certificate, reader: reader) }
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
        signer = Self.loadSigner(key: key, password: password, certificate: certificate, reader: reader)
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

    /// Whether a Python app with these settings signs its messages as `other` requires.
    func fulfils(_ other: SigningSettings) -> Bool {
        if other.key != nil, key == nil { return false }
        return (signsEvents || !other.signsEvents) && digest == other.digest && maxAge == other.maxAge
    }

    /// Reports each of the two files that is not set.
    private static func require(key: SettingsReader.Value?, certificate: SettingsReader.Value?, reader: SettingsReader)
    {
        let problem = "is missing; signing needs a key and its certificate"
        if key == nil { reader.problem(problem, ConfigKeys.Signing.key) }
        if certificate == nil { reader.problem(problem, ConfigKeys.Signing.certificate) }
    }

    /// Loads the key and its certificate. Returns nil if one is not set, or after reporting why it is unusable.
    private static func loadSigner(
        key: SettingsReader.Value?,
        password: SettingsReader.Value?,
        certificate: SettingsReader.Value?,
        reader: SettingsReader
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
