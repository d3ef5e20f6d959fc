import CeleryProtocol
import ChardIO
import ChardSettings

/// The `tls` blocks for a Python app's own connections. `python/chard_worker/_patches/tls.py` applies them.
enum PythonTLS {
    static let variable = "CHARD_APP_TLS"

    /// The value of the variable as JSON, or nil if nothing is set. Problems are reported when the full settings load.
    static func text(_ root: SettingsReader) -> String? {
        let shared = TLSBlock(shared: root)
        var map = CeleryMap()
        for key in [ConfigKeys.Root.broker, ConfigKeys.Root.resultBackend] {
            let block = root.section(key, known: nil).tlsBlock(over: shared)
            if block.isSet { map[key.name] = value(block.settings) }
        }
        let broker = root.section(ConfigKeys.Root.broker, known: nil)
        if let method = broker.choice(ConfigKeys.Broker.loginMethod, of: BrokerURL.LoginMethod.self) {
            map["login_method"] = .string(method.rawValue)
        }
        return map.isEmpty ? nil : String(decoding: JSONWriter.bytes(.map(map)), as: UTF8.self)
    }

    private static func value(_ tls: TLSSettings) -> CeleryValue {
        [
            "ca": file(tls.authorityPath),
            "certificate": file(tls.certificatePath),
            "key": file(tls.keyPath),
            "verify": .bool(tls.verifiesPeer),
            "verify_hostname": .bool(tls.verifiesPeer && tls.verifiesHostname),
            "min_version": .string(tls.minimumVersion.rawValue),
        ]
    }

    private static func file(_ path: String?) -> CeleryValue { path.map(CeleryValue.string) ?? .null }
}
