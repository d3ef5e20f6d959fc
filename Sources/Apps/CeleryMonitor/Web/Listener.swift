import ChardMonitorModel
import ChardWeb
import Hummingbird
import HummingbirdCore
import Logging

/// How connections are taken: the address, TLS, and the bounds of what a client may take up.
struct Listener: Sendable {
    private let settings: MonitorSettings
    private let logger: Logger

    /// - Throws: `MonitorError` when everybody could reach it and nobody has to log in, or the certificate can't be used.
    init(_ settings: MonitorSettings, logger: Logger) throws {
        self.settings = settings
        self.logger = logger
        let access = settings.access
        guard !access.isConfigured else { return }
        let everybody = "anyone who can reach \(settings.address) can view and change everything"
        if access.isOpen {
            logger.warning("monitor: authentication is off: \(everybody); configure monitor.access to require a login")
        } else if !HostName.isLoopback(settings.address) {
            throw MonitorError(
                "cannot start the monitor without authentication: \(everybody); configure users, tokens, jwt or oidc "
                    + "in monitor.access, listen on 127.0.0.1, or set monitor.access.open: true"
            )
        }
    }

    func url(_ port: Int) -> String {
        let scheme = settings.access.tls == nil ? "http" : "https"
        let host = settings.address.contains(":") ? "[\(settings.address)]" : settings.address
        return "\(scheme)://\(host):\(port)\(settings.urlPrefix)/"
    }

    /// Headers of 32 KiB; 15 seconds without a part of a request; 2,000 connections.
    func server() throws -> HTTPServerBuilder {
        try HTTPListener.server(tls: settings.access.tls, name: "monitor", logger: logger)
    }

    func configuration(logger: Logger) -> ApplicationConfiguration {
        ApplicationConfiguration(
            address: .hostname(settings.address, port: settings.port),
            availableConnectionsDelegate: .maximum(2000, logger: logger)
        )
    }

    /// One line for a person, when the address can't be had.
    static func problem(_ error: any Error, _ settings: MonitorSettings) -> any Error {
        HTTPListener.problem(error, address: settings.address, port: settings.port)
    }
}
