import CeleryWorker
import ChardAlerts
import ChardHistory

/// A further broker that the monitor looks after (`monitor.brokers`), as the settings name it.
package struct MonitoredBroker: Sendable, Hashable {
    /// In the menu, in addresses and in notifications.
    package var name: String
    /// One URL, or several separated by `;`.
    package var url: String
    /// nil: results are not looked at.
    package var resultBackend: String?
    /// nil: what the broker says by AMQP has to do.
    package var management: String?
    /// nil: that of the monitor.
    package var environment: String?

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

    /// Where its pages are, below the monitor's own prefix.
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
    /// Those of the monitor of a further broker, which is a part of this one.
    func branch(_ broker: MonitoredBroker) -> MonitorSettings {
        var settings = self
        settings.brokers = []
        settings.urlPrefix += broker.path
        settings.history.path = history.path.map { Self.history($0, for: broker.name) }
        settings.alerts.broker = broker.name
        settings.alerts.link = alerts.link.map { $0 + broker.path }
        return settings
    }

    /// `monitor+eu.sqlite` beside `monitor.sqlite`.
    static func history(_ path: String, for name: String) -> String {
        guard path != ":memory:" else { return path }
        let file = path.split(separator: "/").last ?? ""
        guard let dot = file.lastIndex(of: "."), dot > file.startIndex else { return "\(path)+\(name)" }
        return "\(path[..<dot])+\(name)\(path[dot...])"
    }
}
