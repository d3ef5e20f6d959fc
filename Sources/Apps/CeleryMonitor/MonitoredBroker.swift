import CeleryWorker
import ChardAlerts
import ChardHistory

/// An additional broker of the monitor (`monitor.brokers`).
package struct MonitoredBroker: Sendable, Hashable {
    /// The name in the menu, in URLs and in notifications.
    package var name: String
    /// One URL, or several separated by `;`.
    package var url: String
    /// The URL of its result backend, or nil if results are not read.
    package var resultBackend: String?
    /// The URL of its management API, or nil if only AMQP is used.
    package var management: String?
    /// The environment to show, or nil for the monitor's own.
    package var environment: String?

    /// Reads the section `monitor.brokers`. Invalid entries are recorded as problems and left out.
    static func all(_ reader: SettingsReader) -> [MonitoredBroker] {
        let keys = ConfigKeys.MonitoredBroker.self
        return reader.names.compactMap { name in
            let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
            guard isPlain, (1...40).contains(name.count) else {
                reader.problem("a broker name must be up to 40 letters, digits, - and _", ConfigKey(name, "A broker."))
                return nil
            }
            let section = reader.section(named: name, known: keys.all)
            guard let url = section.text(keys.url)?.text else {
                section.problem("is missing", keys.url)
                return nil
            }
            return MonitoredBroker(
                name: name,
                url: url,
                resultBackend: section.text(keys.resultBackend)?.text,
                management: section.text(keys.management)?.text,
                environment: DeploymentEnvironment.name(section, keys.environment)
            )
        }
    }

    /// The path of its pages, below the monitor's prefix.
    var path: String { "/brokers/\(name)" }
}

extension ConfigKeys {
    enum MonitoredBroker {
        static let url = ConfigKey("url", "The broker's URL, as in broker.url.")
        static let resultBackend = ConfigKey("result_backend", "The Redis URL of its result backend; default none.")
        static let management = ConfigKey("management", "The URL of its management API; default none.")
        static let environment = ConfigKey("environment", "The environment to show. Default: that of the monitor.")
        static let all = [url, resultBackend, management, environment]
    }
}

extension MonitorSettings {
    /// The settings for monitoring an additional broker.
    func branch(_ broker: MonitoredBroker) -> MonitorSettings {
        var settings = self
        settings.brokers = []
        settings.urlPrefix += broker.path
        settings.history.path = history.path.map { Self.history($0, for: broker.name) }
        settings.alerts.broker = broker.name
        settings.alerts.link = alerts.link.map { $0 + broker.path }
        return settings
    }

    /// The path of an additional broker's history, such as `monitor+eu.sqlite` beside `monitor.sqlite`.
    static func history(_ path: String, for name: String) -> String {
        guard path != ":memory:" else { return path }
        let file = path.split(separator: "/").last ?? ""
        guard let dot = file.lastIndex(of: "."), dot > file.startIndex else { return "\(path)+\(name)" }
        return "\(path[..<dot])+\(name)\(path[dot...])"
    }
}
