import CeleryWorker
import ChardNIOTLS
import Foundation
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Answers `/health`, `/ready`, `/live` and `/metrics` over HTTP or HTTPS, and nothing else.
final class HealthServer: Sendable {
    /// What keeps it from listening, in one line.
    struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    private let source: any HealthSource
    private let address: String
    private let port: Int
    private let certificate: Certificate?
    private let files: [CertificateFile]
    private let said: Logger
    private let logger: Logger
    private let state = Mutex<(task: Task<Void, Never>?, port: Int)>((nil, 0))

    /// - Throws: `TLSError` if the certificate cannot be used.
    init(_ source: any HealthSource, _ configuration: WorkerConfiguration, port: Int, logger: Logger) throws {
        self.source = source
        address = configuration.health.address
        certificate = try configuration.health.tls.map { try Certificate($0, name: "health", logger: logger) }
        files = configuration.certificateFiles(of: source.kind)
        self.port = port
        said = logger
        // The server calls it an error that it is told to end; what keeps it from starting is thrown.
        var quiet = logger
        quiet.logLevel = .critical
        self.logger = quiet
    }

    /// Where it listens: `http://127.0.0.1:8080`.
    var url: String {
        let host = address.contains(":") ? "[\(address)]" : address
        return "\(certificate == nil ? "http" : "https")://\(host):\(state.withLock { $0.port })"
    }

    /// Returns when it listens.
    ///
    /// - Throws: `Failure`.
    func start() async throws {
        let (ports, continuation) = AsyncThrowingStream.makeStream(of: Int.self)
        let application = Application(
            router: router(),
            server: server(),
            configuration: ApplicationConfiguration(
                address: .hostname(address, port: port),
                availableConnectionsDelegate: .maximum(100, logger: logger)
            ),
            onServerRunning: { continuation.yield($0.localAddress?.port ?? 0) },
            logger: logger
        )
        let task = Task {
            do { try await application.run() } catch { continuation.finish(throwing: error) }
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
        throw Failure(description: "serving health checks at \(address):\(port): the server stopped")
    }

    func stop() async {
        let task = state.withLock { $0.task }
        task?.cancel()
        await task?.value
    }

    private func server() -> HTTPServerBuilder {
        // Connections that say nothing must not keep out those that ask.
        let http = HTTP1Channel.Configuration(idleTimeout: .seconds(15))
        return HTTPServerBuilder { [certificate] responder in
            HTTPServerChannel(certificate: certificate, http: HTTP1Channel(responder: responder, configuration: http))
        }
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
        let place = "serving health checks at \(address):\(port)"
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
