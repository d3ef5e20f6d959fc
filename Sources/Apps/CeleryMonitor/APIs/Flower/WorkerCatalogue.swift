import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardMonitorModel
import OrderedCollections

/// The tasks and the settings of all workers, which Flower's API shows of all at once, and which change seldom.
final class WorkerCatalogue: Sendable {
    struct Entry: Sendable {
        var registered: [CeleryValue]?
        var configuration: CeleryMap?
    }

    private let answers = Remembered<[String: Entry]>()

    /// By worker; asked again when the answers are older than `age` seconds.
    func entries(_ celery: Celery, age: Double) async throws -> [String: Entry] {
        try await answers.value(age: .seconds(age)) { try await Self.ask(celery) }
    }

    private static func ask(_ celery: Celery) async throws -> [String: Entry] {
        let inspect = celery.inspect(timeout: .seconds(1))
        let (registered, configuration) = try await concurrently(
            { try await inspect.registered() },
            { try await inspect.configuration() }
        )
        var entries: [String: Entry] = [:]
        for (name, value) in registered.prefix(10_000) {
            entries[name, default: Entry()].registered = Inspector.list(value)
        }
        for (name, value) in configuration.prefix(10_000) {
            entries[name, default: Entry()].configuration = Inspector.map(value)
        }
        return entries
    }
}
