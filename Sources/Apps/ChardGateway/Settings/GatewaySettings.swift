import CeleryWorker
import ChardIO

/// The section `gateway` of queues.yaml.
package struct GatewaySettings: SettingsSection {
    package static let key = ConfigKey("gateway", "The HTTP gateway, `chard gateway`.", isScalar: false)
    package static let known: [ConfigKey]? = [
        ConfigKeys.Gateway.all, AccessSettings.keys, RoutingSettings.keys,
    ].flatMap { $0 }

    package var address = "127.0.0.1"
    package var port = 8080
    var timeout = Duration.seconds(2)
    var retention = Duration.seconds(86_400)
    var isRetentionSet = false
    var maxWait = Duration.seconds(60)
    var maxConnections = 16_000
    var drainDelay = Duration.zero
    var checksTaskNames = true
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
        var former: (certificate: String, key: String)?
        switch (reader.text(keys.certificate)?.text, reader.text(keys.privateKey)?.text) {
        case (let certificate?, let key?): former = (certificate, key)
        case (nil, nil): break
        case (nil, _): reader.problem("is missing; tls_key needs it", keys.certificate)
        case (_, nil): reader.problem("is missing; tls_certificate needs it", keys.privateKey)
        }
        tls = reader.serverTLS(former: former)
        for origin in reader.values(keys.corsOrigins) ?? [] {
            if CrossOrigin.isValid(origin.text) {
                corsOrigins.append(origin.text.lowercased())
            } else {
                let advice = "write it as https://app.example.com, without a path, or use *"
                reader.problem("\(origin.text) is not an origin; \(advice)", keys.corsOrigins, at: origin)
            }
        }
    }
}
