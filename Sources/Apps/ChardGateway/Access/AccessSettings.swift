import CeleryWorker
import ChardWeb

/// The gateway's clients, and the credentials that identify them.
struct AccessSettings: Sendable {
    static let keys = ConfigKeys.GatewayAccess.all

    /// The clients by name.
    private(set) var clients: [String: GatewayClient] = [:]
    /// The client of each static key.
    private(set) var tokens: [TokenDigest: GatewayClient] = [:]
    /// The client of each JWT subject.
    private(set) var subjects: [String: GatewayClient] = [:]
    private(set) var jwt: JWTSettings?
    private(set) var proxies = ProxySettings()

    init() {}

    init(reading gateway: SettingsReader) {
        let keys = ConfigKeys.GatewayAccess.self
        let section = gateway.section(keys.clients, known: nil)
        jwt = JWTSettings(reading: gateway.section(keys.jwt, known: ConfigKeys.GatewayJWT.all))
        proxies = ProxySettings(reading: gateway, key: keys.proxies)
        let tenantTasks = gateway.routes(keys.tenantTasks)

        for name in section.names {
            if !Self.isClientName(name) {
                let rule = "use at most 64 letters, digits, hyphens and underscores"
                section.problem("is not a valid client name; \(rule)", ConfigKey(name, ""))
            }
            let reader = section.section(named: name, known: ConfigKeys.Clients.all)
            let client = GatewayClient(name: name, reading: reader, tenantTasks: tenantTasks)
            clients[name] = client
            addTokens(of: client, reading: reader)
            addSubjects(of: client, reading: reader)
        }

        if jwt != nil, subjects.isEmpty {
            gateway.problem("would reject every token; list a client's JWT subjects in its `subjects`", keys.jwt)
        }
    }

    /// A client's name is part of Redis keys and of metric labels, so it may have only simple characters.
    private static func isClientName(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
    }

    private mutating func addTokens(of client: GatewayClient, reading reader: SettingsReader) {
        let key = ConfigKeys.Clients.token
        for value in reader.values(key) ?? [] {
            guard let digest = TokenDigest(setting: value.text) else {
                reader.problem("must have at least 20 characters, or be sha256: and 64 hexadecimal digits", key)
                continue
            }
            if let other = tokens.updateValue(client, forKey: digest), other !== client {
                reader.problem("is also the token of \(other.name); give each client its own", key)
            }
        }
    }

    private mutating func addSubjects(of client: GatewayClient, reading reader: SettingsReader) {
        let key = ConfigKeys.Clients.subjects
        let values = reader.values(key) ?? []
        if jwt == nil, !values.isEmpty { reader.problem("requires gateway.jwt", key) }
        for value in values {
            if let other = subjects.updateValue(client, forKey: value.text), other !== client {
                reader.problem("\(value.quoted) is also a subject of \(other.name); list it only once", key, at: value)
            }
        }
    }
}

extension GatewaySettings {
    package var clientNames: [String] { access.clients.keys.sorted() }
}
