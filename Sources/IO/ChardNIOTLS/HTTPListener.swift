import ChardIO
import Foundation
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore

/// The address and TLS setup of an HTTP/1.1 server: the monitor, the gateway or the health endpoints.
package struct HTTPListener: Sendable {
    package struct BindError: Error, CustomStringConvertible {
        package let description: String
    }

    package let address: String
    /// 0 selects a free port.
    package let port: Int
    /// Nil for plain HTTP.
    package let certificate: Certificate?

    /// - Parameter name: The server's section in the settings.
    /// - Throws: `TLSError` if the certificate cannot be loaded.
    package init(address: String, port: Int, tls: TLSSettings?, name: String, logger: Logger) throws {
        (self.address, self.port) = (address, port)
        certificate = try tls.map { try Certificate($0, name: name, logger: logger) }
    }

    /// For example `http://127.0.0.1:8080`.
    package func url(boundPort: Int) -> String {
        "\(certificate == nil ? "http" : "https")://\(address.contains(":") ? "[\(address)]" : address):\(boundPort)"
    }

    /// Serves until it is cancelled or shut down. Connections that are idle for 15 s are closed.
    ///
    /// - Parameters:
    ///   - isStrict: Whether to accept only 32 KiB of headers, and to close connections whose client does not read.
    ///   - onReady: Called with the bound port when connections are accepted.
    package func serve<Responder: HTTPResponder>(
        _ responder: Responder,
        maxConnections: Int,
        isStrict: Bool,
        logger: Logger,
        onReady: @escaping @Sendable (Int) async -> Void
    ) async throws where Responder.Context: InitializableFromSource<ApplicationRequestContextSource> {
        var http = HTTP1Channel.Configuration(idleTimeout: .seconds(15))
        if isStrict {
            http.additionalChannelHandlers = { [SlowReaders()] }
            http.httpDecoder = .init(
                maxHeaderFieldSize: 16 << 10,
                maxHeaderListSize: 32 << 10,
                maxHeaderFieldCount: 100
            )
        }
        try await Application(
            responder: responder,
            server: HTTPServerBuilder { [certificate, http] in
                HTTPServerChannel(certificate: certificate, http: HTTP1Channel(responder: $0, configuration: http))
            },
            configuration: ApplicationConfiguration(
                address: .hostname(address, port: port),
                availableConnectionsDelegate: .maximum(maxConnections, logger: logger)
            ),
            onServerRunning: { await onReady($0.localAddress?.port ?? 0) },
            logger: logger
        ).run()
    }

    /// Explains why a command with `--port` cannot bind the address. Other errors are returned unchanged.
    package func problem(_ error: any Error) -> any Error {
        guard let error = error as? IOError else { return error }
        let reason =
            switch error.errnoCode {
            case EADDRINUSE: "port \(port) is in use; free it or choose another --port"
            case EACCES: "permission denied; choose a --port above 1023"
            case EADDRNOTAVAIL: "no such address on this machine"
            default: String(cString: strerror(error.errnoCode))
            }
        return BindError(description: "cannot listen on \(address):\(port): \(reason)")
    }
}
