import CeleryWorker
import ChardIO

/// The section `gateway` of queues.yaml.
package struct GatewaySettings: SettingsSection {
    package static let key = ConfigKey("gateway", "The HTTP gateway, `chard gateway`.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Gateway.all + AccessSettings.keys + RoutingSettings.keys

    package var address = "127.0.0.1"
    package var port = 8080
    var timeout = Duration.seconds(2)
    var retention = Duration.seconds(86_400)
    /// Whether the settings name a retention. Only then is a shorter lifetime of results an error.
    var isRetentionSet = false
    var maxWait = Duration.seconds(60)
    var maxConnections = 16_000
    var drainDelay = Duration.zero
    var checksTaskNames = true
    /// The allowed origins in lower case, or `*`.
    var corsOrigins: [String] = []
    var access = AccessSettings()
    var routing = RoutingSettings()
    /// Nil stands for plain HTTP.
    package var tls: TLSSettings?

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Gateway.self
        access = AccessSettings(reading: reader)
        routing = RoutingSettings(reading: reader, clients: access.clients.keys.sorted())

        address = reader.text(keys.address)?.text ?? address
        port = reader.integer(keys.port, in: 0...65_535) ?? port
        timeout = reader.duration(keys.timeout, in: .milliseconds(100) ... .seconds(60)) ?? timeout
        retention = reader.duration(keys.retention, in: .seconds(60) ... .seconds(90 * 86_400)) ?? retention
        isRetentionSet = reader.has(keys.retention)
        maxWait = reader.duration(keys.maxWait, in: .seconds(1) ... .seconds(3600)) ?? maxWait
        maxConnections = reader.integer(keys.maxConnections, in: 1...1_000_000) ?? maxConnections
        drainDelay = reader.duration(keys.drainDelay, in: .zero ... .seconds(60)) ?? drainDelay
        checksTaskNames = reader.flag(keys.checkTaskNames) ?? checksTaskNames
        tls = reader.serverTLS(former: Self.formerTLSFiles(reading: reader))
        corsOrigins = Self.origins(reading: reader)
    }

    /// Reads `tls_certificate` and `tls_key`, the former names of `tls.certificate` and `tls.key`.
    private static func formerTLSFiles(reading reader: SettingsReader) -> (certificate: String, key: String)? {
        let keys = ConfigKeys.Gateway.self
        switch (reader.text(keys.certificate)?.text, reader.text(keys.privateKey)?.text) {
        case (let certificate?, let key?): return (certificate, key)
        case (nil, nil): break
        case (nil, _): reader.problem("is missing; tls_key needs it", keys.certificate)
        case (_, nil): reader.problem("is missing; tls_certificate needs it", keys.privateKey)
        }
        return nil
    }

    private static func origins(reading reader: SettingsReader) -> [String] {
        let key = ConfigKeys.Gateway.corsOrigins
        return (reader.values(key) ?? []).compactMap { origin in
            guard CrossOrigin.isValid(origin.text) else {
                let advice = "write it as https://app.example.com, without a path, or use *"
                reader.problem("\(origin.text) is not an origin; \(advice)", key, at: origin)
                return nil
            }
            return origin.text.lowercased()
        }
    }
}
