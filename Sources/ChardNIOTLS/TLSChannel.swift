import HummingbirdCore
import Logging
import NIOCore

/// HTTP connections with TLS below them.
package struct TLSChannel: ServerChildChannel {
    private let certificate: Certificate
    private let http: HTTP1Channel

    package init(certificate: Certificate, http: HTTP1Channel) {
        self.certificate = certificate
        self.http = http
    }

    package func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(TLSHandler(certificate.current()))
        }.flatMap { http.setup(channel: channel, logger: logger) }
    }

    package func handle(value: HTTP1Channel.Value, logger: Logger) async {
        await http.handle(value: value, logger: logger)
    }
}
