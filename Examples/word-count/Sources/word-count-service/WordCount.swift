import ChardAI
import Foundation
import Hummingbird
import ServiceLifecycle
import UnixSignals

/// Serves an HTTP API and runs its tasks, in one program.
///
///     CELERY_BROKER_URL=redis://localhost/0 CELERY_RESULT_BACKEND=redis://localhost/1 swift run
///     curl --json '{"texts": ["one two", "three"]}' http://localhost:8000/counts
@main
struct WordCount {
    static func main() async {
        let logger = Logger(label: "word-count")
        do {
            try await serve(logger: logger)
        } catch {
            logger.critical("\(error)")
            exit(1)
        }
    }

    static func serve(logger: Logger) async throws {
        let worker = try await ChardWorker(queues: ["processing"], logger: logger) { celery in
            celery.register(CountWords.self)
            celery.register(AddUp.self)
        }
        let port = ProcessInfo.processInfo.environment["PORT"].flatMap(Int.init) ?? 8000
        let api = Application(
            router: routes(worker.celery),
            configuration: ApplicationConfiguration(address: .hostname("127.0.0.1", port: port)),
            logger: logger
        )
        // A group stops its services in reverse order: the API first, then the worker and its client.
        let group = ServiceGroup(
            services: [worker, api],
            gracefulShutdownSignals: [.sigterm, .sigint],
            logger: logger
        )
        try await group.run()
    }
}
