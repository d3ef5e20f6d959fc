import ChardNIOTLS
import HummingbirdCore
import Logging
import NIOCore

/// HTTP connections with TLS below them.
struct TLSChannel: ServerChildChannel {
    let certificate: Certificate
    let http: HTTP1Channel

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(TLSHandler(certificate.current()))
        }.flatMap { http.setup(channel: channel, logger: logger) }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async { await http.handle(value: value, logger: logger) }
}
