import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardWeb

/// How the monitor runs (`monitor:` in queues.yaml).
package struct MonitorSettings: SettingsSection {
    package static let key = ConfigKey("monitor", "The web monitor.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Monitor.all

    package var address = "127.0.0.1"
    package var port = 5555
    /// In front of every path, without a slash at its end; empty or as in `/chard`.
    package var urlPrefix = ""
    /// Where `pages/`, `style.css` and the scripts are; nil: found by `WebAssets`.
    package var assets: String?
    /// The page of a trace, with `{trace_id}` where its id belongs.
    package var traceURL: String?
    /// The monitor's own `-A`.
    package var app: String?
    /// Nothing can be changed through it.
    package var isReadOnly = false
    package var history = HistorySettings()
    /// Between two questions to the broker.
    var brokerInterval = Duration.seconds(5)
    var pageTimeout = Duration.milliseconds(750)
    /// Workers are asked to tell of their tasks.
    package var enablesEvents = true
    /// How long events wait in the broker while they are not read; then they are lost.
    package var eventPatience = Duration.seconds(60)
    /// What people are told about, and how.
    @Indirect package var alerts = AlertSettings()
    /// Names of arguments whose values nobody sees; `*` stands for any characters.
    package var redactedFields = Redaction.usualSecrets

    /// Beside that of `broker.url`.
    package var brokers: [MonitoredBroker] = []
    /// Names by which browsers may ask for it, beside `localhost` and addresses.
    package var hosts: Set<String> = []
    @Indirect var access = AccessSettings()
    /// Nil stands for plain HTTP.
    package var tls: TLSSettings? { access.tls }
    /// Of the shared `tls` block, for a certificate that Flower's variables name.
    var minimumTLSVersion = TLSSettings.Version.v1_2

    /// `hosts`, and that of `access.publicURL`.
    var ownHosts: Set<String> {
        let authority = access.publicURL?.split(separator: "/").dropFirst().first
        return hosts.union(authority.map { [HostName.host(of: String($0))] } ?? [])
    }

    package init() {}

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Monitor.self
        address = reader.text(keys.address)?.text ?? address
        port = reader.integer(keys.port, in: 0...65535) ?? port
        urlPrefix = reader.text(keys.urlPrefix).map { Self.prefix($0.text) } ?? urlPrefix
        assets = reader.text(keys.assets)?.text
        traceURL = Self.traceURL(reader)
        isReadOnly = reader.flag(keys.readOnly) ?? isReadOnly
        history.path = reader.text(keys.history)?.text
        history.maxTasks = reader.integer(keys.maxTasks, in: 100...1_000_000_000) ?? history.maxTasks
        history.maxAge = reader.duration(keys.maxAge, in: .seconds(60) ... .seconds(315_360_000)) ?? history.maxAge
        history.maxText = reader.size(keys.maxText, in: 64...(16 << 20)) ?? history.maxText
        brokerInterval =
            reader.duration(keys.brokerInterval, in: .milliseconds(100) ... .seconds(600)) ?? brokerInterval
        pageTimeout = reader.duration(keys.pageTimeout, in: .milliseconds(100) ... .seconds(60)) ?? pageTimeout
        enablesEvents = reader.flag(keys.enableEvents) ?? enablesEvents
        eventPatience = reader.duration(keys.eventPatience, in: .seconds(1) ... .seconds(3600)) ?? eventPatience
        history.forgetWorkersAfter =
            reader.duration(keys.forgetWorkersAfter, in: .seconds(10) ... .seconds(315_360_000))
            ?? history.forgetWorkersAfter
        hosts = Set(reader.values(keys.hosts)?.map { $0.text.lowercased() } ?? [])
        brokers = MonitoredBroker.all(reader.section(keys.brokers, known: nil))
        access = AccessSettings(reading: reader.section(keys.access, known: ConfigKeys.Access.all))
        access.tls = reader.serverTLS(former: access.formerTLS)
        minimumTLSVersion = reader.context.tls.minimumVersion
        alerts = AlertSettings(
            reading: reader.section(ConfigKeys.Alerts.section, known: ConfigKeys.Alerts.all)
        )
        if let fields = reader.values(keys.redact)?.map(\.text) { redactedFields = fields.filter { !$0.isEmpty } }
    }

    private static func traceURL(_ reader: SettingsReader) -> String? {
        let key = ConfigKeys.Monitor.traceURL
        guard let value = reader.text(key) else { return nil }
        guard value.text.hasPrefix("http://") || value.text.hasPrefix("https://"), value.text.contains("{trace_id}")
        else {
            reader.problem("must be a URL such as http://jaeger:16686/trace/{trace_id}", key, at: value)
            return nil
        }
        return value.text
    }

    package static func prefix(_ text: String) -> String {
        let path = text.split(separator: "/").joined(separator: "/")
        return path.isEmpty ? "" : "/\(path)"
    }
}
