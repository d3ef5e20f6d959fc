import ChardIO
import ChardNIOTLS
import Foundation
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore

/// The connection limits and TLS setup that the monitor and the gateway share.
package enum HTTPListener {
    /// An HTTP/1.1 server that accepts 32 KiB of headers and closes connections whose client does not read.
    ///
    /// - Parameters:
    ///   - tls: Its files are reloaded when they change. Without it the server speaks plain HTTP.
    ///   - name: The server's name in the log.
    ///   - idleTimeout: The longest wait for the next part of a request.
    /// - Throws: `TLSError` if the certificate cannot be loaded.
    package static func server(
        tls: TLSSettings?,
        name: String,
        idleTimeout: TimeAmount = .seconds(15),
        logger: Logger
    ) throws -> HTTPServerBuilder {
        let http = HTTP1Channel.Configuration(
            additionalChannelHandlers: [SlowReaders()],
            idleTimeout: idleTimeout,
            httpDecoderConfiguration: .init(
                maxHeaderFieldSize: 16 << 10,
                maxHeaderListSize: 32 << 10,
                maxHeaderFieldCount: 100
            )
        )
        let certificate = try tls.map { try Certificate($0, name: name, logger: logger) }
        return HTTPServerBuilder { responder in
            HTTPServerChannel(certificate: certificate, http: HTTP1Channel(responder: responder, configuration: http))
        }
    }

    /// Explains why the address cannot be bound. Other errors are returned unchanged.
    package static func problem(_ error: any Error, address: String, port: Int) -> any Error {
        guard let error = error as? IOError else { return error }
        let reason =
            switch error.errnoCode {
            case EADDRINUSE: "port \(port) is in use; free it or choose another --port"
            case EACCES: "permission denied; choose a --port above 1023"
            case EADDRNOTAVAIL: "no such address on this machine"
            default: String(cString: strerror(error.errnoCode))
            }
        return WebError("cannot listen on \(address):\(port): \(reason)")
    }
}
