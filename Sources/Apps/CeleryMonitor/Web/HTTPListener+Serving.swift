import ChardNIOTLS
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore

extension HTTPListener {
    /// Serves until it is cancelled or shut down. Connections that are idle for 15 s are closed.
    ///
    /// - Parameter onReady: Called with the bound port when connections are accepted.
    func serve<Responder: HTTPResponder>(
        _ responder: Responder,
        maxConnections: Int,
        logger: Logger,
        onReady: @escaping @Sendable (Int) async -> Void
    ) async throws where Responder.Context: InitializableFromSource<ApplicationRequestContextSource> {
        var http = HTTP1Channel.Configuration(idleTimeout: .seconds(15))
        http.additionalChannelHandlers = { [SlowReaders()] }
        http.httpDecoder = .init(maxHeaderFieldSize: 16 << 10, maxHeaderListSize: 32 << 10, maxHeaderFieldCount: 100)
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
}
