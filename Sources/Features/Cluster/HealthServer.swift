import CeleryWorker
import ChardNIOTLS
import ChardServices
import Foundation
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// Answers `/health`, `/ready`, `/live` and `/metrics` over HTTP or HTTPS, and nothing else.
///
/// It uses SwiftNIO alone, because every worker's first build would otherwise compile a web framework.
final class HealthServer: Sendable {
    /// What keeps it from listening, in one line.
    struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    private let source: any HealthSource
    private let listener: HTTPListener
    private let files: [CertificateFile]
    private let logger: Logger
    private let open: NIOLoopBoundBox<HealthConnection.List>
    private let channel = Mutex<(any Channel)?>(nil)

    /// - Throws: `TLSError` if the certificate cannot be used.
    init(_ source: any HealthSource, _ configuration: WorkerConfiguration, port: Int, logger: Logger) throws {
        self.source = source
        let health = configuration.health
        listener = try HTTPListener(address: health.address, port: port, tls: health.tls, name: "health", logger: logger)
        files = configuration.certificateFiles(of: source.kind)
        self.logger = logger
        open = .makeBoxSendingValue(HealthConnection.List(), eventLoop: MultiThreadedEventLoopGroup.singleton.next())
    }

    /// Where it listens: `http://127.0.0.1:8080`.
    var url: String { listener.url(boundPort: channel.withLock { $0?.localAddress?.port } ?? 0) }

    /// Returns when it listens.
    ///
    /// - Throws: `Failure`.
    func start() async throws {
        let bootstrap = ServerBootstrap(group: open.eventLoop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try self.addHandlers(to: channel.pipeline.syncOperations) }
            }
        do {
            let bound = try await bootstrap.bind(host: listener.address, port: listener.port).get()
            channel.withLock { $0 = bound }
        } catch {
            throw failure(error)
        }
        logger.info("serving health checks at \(url)/health")
    }

    func stop() async {
        try? await channel.withLock { $0 }?.close().get()
        try? await open.eventLoop.submit { [open] in open.value.closeAll() }.get()
    }

    private func addHandlers(to pipeline: ChannelPipeline.SynchronousOperations) throws {
        if let certificate = listener.certificate { try pipeline.addHandler(TLSHandler(certificate.current())) }
        try pipeline.configureHTTPServerPipeline()
        try pipeline.addHandler(
            HealthConnection(in: open.value) { [source, files] path in
                await HealthAnswer.make(path, of: source, certificates: CertificateReport(files))
            }
        )
    }

    private func failure(_ error: any Error) -> Failure {
        let place = "serving health checks at \(listener.address):\(listener.port)"
        guard let error = error as? IOError else { return Failure(description: "\(place): \(error)") }
        let reason =
            switch error.errnoCode {
            case EADDRINUSE: "the port is in use; choose another health.port, or 0 for any free port"
            case EACCES: "permission denied; choose a health.port above 1023"
            case EADDRNOTAVAIL: "this machine has no such address; check health.address"
            default: String(cString: strerror(error.errnoCode))
            }
        return Failure(description: "\(place): \(reason)")
    }
}
