import CeleryWorker
import ChardNIOTLS
import ChardServices
import Foundation
import HTTPTypes
import Hummingbird
import Logging
import NIOCore
import Synchronization

/// Answers `/health`, `/ready`, `/live` and `/metrics` over HTTP or HTTPS, and nothing else.
final class HealthServer: Sendable {
    /// What keeps it from listening, in one line.
    struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    private let source: any HealthSource
    private let listener: HTTPListener
    private let files: [CertificateFile]
    private let said: Logger
    private let logger: Logger
    private let state = Mutex<(task: Task<Void, Never>?, port: Int)>((nil, 0))

    /// - Throws: `TLSError` if the certificate cannot be used.
    init(_ source: any HealthSource, _ configuration: WorkerConfiguration, port: Int, logger: Logger) throws {
        self.source = source
        let health = configuration.health
        listener = try HTTPListener(address: health.address, port: port, tls: health.tls, name: "health", logger: logger)
        files = configuration.certificateFiles(of: source.kind)
        said = logger
        // The server calls it an error that it is told to end; what keeps it from starting is thrown.
        var quiet = logger
        quiet.logLevel = .critical
        self.logger = quiet
    }

    /// Where it listens: `http://127.0.0.1:8080`.
    var url: String { listener.url(boundPort: state.withLock { $0.port }) }

    /// Returns when it listens.
    ///
    /// - Throws: `Failure`.
    func start() async throws {
        let (ports, continuation) = AsyncThrowingStream.makeStream(of: Int.self)
        let task = Task { [listener, logger, responder = router().buildResponder()] in
            do {
                try await listener.serve(responder, maxConnections: 100, isStrict: false, logger: logger) {
                    continuation.yield($0)
                }
            } catch {
                continuation.finish(throwing: error)
            }
            continuation.finish()
        }
        do {
            for try await port in ports {
                state.withLock { $0 = (task, port) }
                said.info("serving health checks at \(url)/health")
                return
            }
        } catch {
            throw failure(error)
        }
        throw Failure(description: "serving health checks at \(listener.address):\(listener.port): the server stopped")
    }

    func stop() async {
        let task = state.withLock { $0.task }
        task?.cancel()
        await task?.value
    }

    private func router() -> Router<BasicRequestContext> {
        let router = Router(options: .autoGenerateHeadEndpoints)
        for path in HealthAnswer.Path.allCases {
            router.get(RouterPath(path.rawValue)) { [source, files] _, _ in
                let answer = await HealthAnswer.make(path, of: source, certificates: CertificateReport(files))
                return Response(
                    status: .init(code: answer.status),
                    headers: [.contentType: answer.contentType, .cacheControl: "no-store"],
                    body: ResponseBody(byteBuffer: ByteBuffer(bytes: answer.body))
                )
            }
        }
        return router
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
