import ChardNIOTLS
import HummingbirdCore
import Logging
import NIOCore
import Synchronization

/// A server's HTTP/1.1 connections, over TLS if there is a certificate.
package struct HTTPServerChannel: ServerChildChannel {
    /// An accepted connection, which closes itself if the server never handles it.
    ///
    /// A stopping server drops the connections that it has just accepted, and SwiftNIO traps if one is dropped open.
    package final class Connection: ServerChildChannelValue {
        fileprivate let http: HTTP1Channel.Value
        fileprivate let isHandled = Atomic(false)

        package var channel: any Channel { http.channel }

        fileprivate init(_ http: HTTP1Channel.Value) { self.http = http }

        deinit {
            guard !isHandled.load(ordering: .relaxed) else { return }
            Task { [http] in try? await http.executeThenClose { _, _ in } }
        }
    }

    private let certificate: Certificate?
    private let http: HTTP1Channel

    package init(certificate: Certificate?, http: HTTP1Channel) {
        self.certificate = certificate
        self.http = http
    }

    package func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Connection> {
        let tlsSetup = channel.eventLoop.makeCompletedFuture {
            guard let certificate else { return }
            try channel.pipeline.syncOperations.addHandler(TLSHandler(certificate.current()))
        }
        return tlsSetup.flatMap { http.setup(channel: channel, logger: logger) }.map { Connection($0) }
    }

    package func handle(value: Connection, logger: Logger) async {
        value.isHandled.store(true, ordering: .relaxed)
        await http.handle(value: value.http, logger: logger)
    }
}
