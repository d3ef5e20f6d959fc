import CeleryWorker
import ChardIO

/// The mail server, and who writes to whom (`monitor.alerts.email:`).
struct EmailSettings: Sendable, Hashable {
    enum Security: String, Sendable, CaseIterable {
        /// The connection begins in clear and is encrypted before anything is told; a server that can't is refused.
        case starttls
        /// Encrypted from the first byte.
        case tls
        case none
    }

    var host: String
    var port: Int
    var security: Security
    var tls = TLSSettings()
    var user: String?
    var password: String?
    /// In place of the password.
    var oauth: EmailOAuth?
    var from: String
    var to: [String]
    /// What the monitor calls itself.
    var hello: String
}

extension EmailSettings {
    /// Nil, with a note of each problem, when mail can't be sent this way.
    init?(reading reader: SettingsReader) {
        let keys = ConfigKeys.EmailKeys.self
        let security = reader.choice(keys.security, of: Security.self) ?? .starttls
        let port = reader.integer(keys.port, in: 1...65535)
        let to = reader.values(keys.to)?.filter { !$0.text.isEmpty } ?? []
        guard let host = reader.text(keys.host)?.text else {
            reader.problem("is missing; set it to the mail server's host name", keys.host)
            return nil
        }
        guard let from = reader.text(keys.from), Self.isAddress(from.text) else {
            reader.problem("must be an address such as chard@example.org", keys.from)
            return nil
        }
        guard !to.isEmpty, to.allSatisfy({ Self.isAddress($0.text) }) else {
            reader.problem("must be addresses such as ops@example.org", keys.to)
            return nil
        }
        let user = reader.text(keys.user)?.text
        guard user == nil || security != .none else {
            reader.problem("requires security: starttls or tls, to avoid sending the password unencrypted", keys.user)
            return nil
        }
        self.host = host
        self.port = port ?? (security == .tls ? 465 : 587)
        self.security = security
        let block = reader.tlsBlock()
        tls = block.settings
        if let ca = reader.text(keys.ca) {
            if tls.authorityPath != reader.context.tls.authorityPath { reader.problem("set either ca or tls.ca, not both", keys.ca) }
            tls.authorityPath = ca.text
        }
        if security == .none { reader.reject(block, for: reader.value(keys.security), keys.security, fix: "use starttls or tls") }
        reader.noteConnection(security == .none ? nil : tls, hosts: [host])
        self.user = user
        password = reader.text(keys.password)?.text
        self.from = from.text
        self.to = to.map(\.text)
        hello = reader.text(keys.hello)?.text ?? Self.hello(Hostname.full, from: from.text)
        if !Self.isName(hello) { reader.problem("must be a host name, or an address in brackets", keys.hello) }
        let oauth = reader.section(keys.oauth, known: ConfigKeys.EmailOAuthKeys.all)
        if !oauth.names.isEmpty { self.oauth = EmailOAuth(reading: oauth) }
        if self.oauth != nil, user == nil {
            reader.problem("is missing; oauth requires the mailbox's user name", keys.user)
        }
    }

    /// Mail servers refuse names without a domain, as containers and many machines have.
    static func hello(_ host: String, from: String) -> String {
        host.contains(".") && isName(host) ? host : String(from.split(separator: "@").last ?? "localhost")
    }

    private static func isName(_ text: String) -> Bool {
        !text.isEmpty && text.utf8.allSatisfy { byte in
            (0x30...0x39).contains(byte) || (0x41...0x5A).contains(byte & ~0x20) || "-.:[]_".utf8.contains(byte)
        }
    }

    /// Plain ASCII without anything that could end an address or a line; narrower than RFC 5321.
    static func isAddress(_ text: String) -> Bool {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        guard parts.count == 2, (3...254).contains(text.utf8.count) else { return false }
        return parts.allSatisfy { part in
            !part.isEmpty && part.unicodeScalars.allSatisfy { $0.isASCII && (33...126).contains($0.value) }
                && !part.contains { "<>()[],;:\\\"".contains($0) }
        }
    }
}
