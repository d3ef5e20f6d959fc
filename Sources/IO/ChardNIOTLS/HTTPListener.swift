import ChardIO
import Foundation
import Logging
import NIOCore

/// The address and TLS setup of an HTTP/1.1 server: the monitor, the gateway or the health endpoints.
package struct HTTPListener: Sendable {
    package struct BindError: Error, CustomStringConvertible {
        package let description: String
    }

    package let address: String
    /// The port to listen on. 0 selects a free one.
    package let port: Int
    /// The certificate, or nil for plain HTTP.
    package let certificate: Certificate?

    /// - Parameter name: The server's section in the settings.
    /// - Throws: `TLSError` if the certificate cannot be loaded.
    package init(address: String, port: Int, tls: TLSSettings?, name: String, logger: Logger) throws {
        self.address = address
        self.port = port
        certificate = try tls.map { try Certificate($0, name: name, logger: logger) }
    }

    /// The server's URL, for example `http://127.0.0.1:8080`.
    package func url(boundPort: Int) -> String {
        let scheme = certificate == nil ? "http" : "https"
        let host = address.contains(":") ? "[\(address)]" : address
        return "\(scheme)://\(host):\(boundPort)"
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
