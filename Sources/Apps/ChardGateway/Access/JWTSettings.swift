import CeleryWorker
import ChardWeb

/// The section `gateway.jwt`: which JSON Web Tokens the gateway accepts, and how they name a client.
struct JWTSettings: Sendable {
    let trust: JWTTrust
    /// The claim whose value is looked up in the clients' `subjects`.
    let subjectClaim: String
    /// A token that expires further in the future than this is rejected.
    let maxLifetime: Duration

    /// Returns nil if the section is missing or invalid.
    init?(reading reader: SettingsReader) {
        let keys = ConfigKeys.GatewayJWT.self
        subjectClaim = reader.text(keys.subjectClaim)?.text ?? "sub"
        maxLifetime = reader.duration(keys.maxLifetime, in: .seconds(60) ... .seconds(30 * 86_400)) ?? .seconds(3600)
        guard let trust = JWTTrust(reading: reader) else { return nil }
        self.trust = trust
    }
}
