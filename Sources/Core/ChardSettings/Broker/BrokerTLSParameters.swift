import ChardIO

/// The TLS parameters in a broker URL. Each replaces one of the configured settings and leaves the others.
struct BrokerTLSParameters: Sendable, Hashable {
    var authorityPath: String?
    var certificatePath: String?
    var keyPath: String?
    var verifiesPeer: Bool?
    var verifiesHostname: Bool?
    /// Settings that code has assigned to the URL. They replace all of the configured ones.
    var assigned: TLSSettings?

    var isEmpty: Bool { self == BrokerTLSParameters() }

    func applied(to configured: TLSSettings) -> TLSSettings {
        var settings = assigned ?? configured
        settings.authorityPath = authorityPath ?? settings.authorityPath
        // The configured key belongs to the configured certificate, so it is dropped if the URL names another one.
        settings.keyPath = keyPath ?? (certificatePath == nil ? settings.keyPath : nil)
        settings.certificatePath = certificatePath ?? settings.certificatePath
        if verifiesPeer == true, !settings.verifiesPeer { settings.verifiesHostname = true }
        settings.verifiesPeer = verifiesPeer ?? settings.verifiesPeer
        settings.verifiesHostname = verifiesHostname ?? settings.verifiesHostname
        return settings
    }
}
