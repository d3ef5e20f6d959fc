import CeleryWorker
import ChardIO
import ChardMonitorModel
import ChardWeb
import Foundation
import Logging

/// Flower's environment variables (`flower/options.py`). A security setting is honoured, or startup fails and names it.
/// Other variables cause a warning.
///
/// `FLOWER_UNAUTHENTICATED_API` is read as one of Chard's own settings.
struct FlowerVariables: Sendable {
    /// The values of the variables, by name without the prefix.
    private let values: [String: String]

    private static let prefix = "FLOWER_"

    /// Unsupported security variables, and what to use instead.
    private static let unsupported = [
        "AUTH": "monitor.access.oidc",
        "AUTH_PROVIDER": "monitor.access.oidc",
        "OAUTH2_KEY": "monitor.access.oidc",
        "OAUTH2_SECRET": "monitor.access.oidc",
        "OAUTH2_REDIRECT_URI": "monitor.access.oidc",
        "CA_CERTS": "monitor.tls.require_client_certificate",
        "UNIX_SOCKET": "monitor.address and monitor.access",
        "CONF": "the equivalent settings under monitor",
    ]
    /// The other variables, and the setting that replaces each. The setting is empty if there is none.
    private static let ignored = [
        "PORT": "monitor.port",
        "URL_PREFIX": "monitor.url_prefix",
        "BROKER_API": "management.url",
        "MAX_TASKS": "monitor.max_tasks",
        "PERSISTENT": "monitor.history",
        "DB": "monitor.history",
        "ENABLE_EVENTS": "monitor.enable_events",
        "PURGE_OFFLINE_WORKERS": "monitor.forget_workers_after",
        "XHEADERS": "monitor.access.proxies",
        "MAX_WORKERS": "",
        "STATE_SAVE_INTERVAL": "",
        "INSPECT_TIMEOUT": "",
        "AUTO_REFRESH": "",
        "FORMAT_TASK": "",
        "NATURAL_TIME": "",
        "TASKS_COLUMNS": "",
        "TASK_RUNTIME_METRIC_BUCKETS": "",
        "DEBUG": "",
        "LOGGING": "",
    ]

    init(_ environment: [String: String]) {
        values = environment.reduce(into: [:]) { values, variable in
            guard variable.key.hasPrefix(Self.prefix) else { return }
            values[String(variable.key.dropFirst(Self.prefix.count))] = variable.value
        }
    }

    /// Nil if the variable is unset or empty.
    private func value(_ name: String) -> String? { values[name].flatMap { $0.isEmpty ? nil : $0 } }

    /// Applies the supported variables. Explicit settings take precedence.
    ///
    /// - Returns: A warning for each variable that is ignored.
    /// - Throws: `MonitorError` for an unsupported security variable. The message contains no value.
    func apply(to settings: inout MonitorSettings) throws(MonitorError) -> [String] {
        for (name, replacement) in Self.unsupported.sorted(by: { $0.key < $1.key }) where value(name) != nil {
            throw Self.problem(
                name,
                "secures Flower but is not supported by chard monitor; use \(replacement) and unset it"
            )
        }

        for user in try users() where !settings.access.users.contains(where: { $0.name == user.name }) {
            settings.access.users.append(user)
        }
        if let text = value("READ_ONLY") {
            guard let flag = Self.flag(text) else { throw Self.problem("READ_ONLY", "must be true or false") }
            settings.isReadOnly = settings.isReadOnly || flag
        }
        try applyTLS(to: &settings)
        if let address = value("ADDRESS"), address != settings.address, !HostName.isLoopback(settings.address) {
            throw Self.problem("ADDRESS", "differs from the monitor's listen address; set monitor.address and unset it")
        }
        return warnings(settings)
    }

    private func applyTLS(to settings: inout MonitorSettings) throws(MonitorError) {
        switch (value("CERTFILE"), value("KEYFILE")) {
        case (let certificate?, let key?):
            var tls = TLSSettings(certificatePath: certificate, keyPath: key)
            tls.minimumVersion = settings.minimumTLSVersion
            settings.access.tls = settings.access.tls ?? tls
        case (nil, nil): break
        case (nil, _): throw Self.problem("KEYFILE", "requires FLOWER_CERTFILE")
        case (_, nil): throw Self.problem("CERTFILE", "requires FLOWER_KEYFILE")
        }

    }

    private func users() throws(MonitorError) -> [AccessSettings.User] {
        guard let text = values["BASIC_AUTH"] else { return [] }
        var users: [AccessSettings.User] = []
        for pair in text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = pair.split(separator: ":", maxSplits: 1).map(String.init)
            guard parts.count == 2 else {
                throw Self.problem("BASIC_AUTH", "must be name:password pairs separated by commas; fix it or unset it")
            }
            users.append(.init(name: parts[0], password: .plain(parts[1]), role: .operator_))
        }
        return users
    }

    private func warnings(_ settings: MonitorSettings) -> [String] {
        var warnings = Self.ignored.sorted { $0.key < $1.key }.compactMap { name, replacement -> String? in
            // Kubernetes sets FLOWER_PORT=tcp://… for a service named flower.
            guard let value = value(name), !value.hasPrefix("tcp://") else { return nil }
            return "environment variable FLOWER_\(name) is ignored"
                + (replacement.isEmpty ? "" : "; use \(replacement)")
        }
        if let address = value("ADDRESS"), address != settings.address {
            warnings.append("environment variable FLOWER_ADDRESS is ignored; use monitor.address")
        }
        if value("COOKIE_SECRET") != nil, settings.access.sessionKey == nil {
            warnings.append("environment variable FLOWER_COOKIE_SECRET is ignored; use monitor.access.session_key")
        }
        return warnings
    }

    private static func problem(_ name: String, _ reason: String) -> MonitorError {
        MonitorError("cannot start the monitor: the environment variable FLOWER_\(name) \(reason)")
    }

    /// Python's `strtobool`, as Flower reads it.
    private static func flag(_ text: String) -> Bool? {
        switch text.lowercased() {
        case "y", "yes", "t", "true", "on", "1": true
        case "n", "no", "f", "false", "off", "0": false
        default: nil
        }
    }
}

extension MonitorSettings {
    /// Applies Flower's environment variables.
    ///
    /// - Throws: `MonitorError` for an unsupported security variable.
    package mutating func applyFlowerVariables(_ environment: [String: String], logger: Logger) throws {
        for warning in try FlowerVariables(environment).apply(to: &self) { logger.warning("\(warning)") }
    }
}
