import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import ChardStores
import Foundation

/// Looks up one session or agent state, and shows how many sessions each worker holds.
struct SessionsPage: Page {
    /// The session or agent state that was looked up.
    struct Document: Sendable {
        var documentFacts: [FactGroup.Fact]
        var ownerName: String?
        var ownerPath: String?
        var version: String
        var values: KeyValues?
        var tasksPath: String
    }

    struct Model: Sendable {
        var id: String
        var noun: String
        var isAgent: Bool
        var isConfigured: Bool
        var hasPartitions: Bool
        var canOperate: Bool
        var document: Document?
        var isMissing = false
        var problem: String?
        var workers: [SessionWorkerRow]
    }

    static let path = "/sessions"
    static let template = "sessions"
    static let section: Section? = .sessions

    private let id: String
    private let kind: StoredKind
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        id = request.value("id") ?? ""
        kind = try StoredKind(field: request.value("kind"))
        canOperate = !request.isReadOnly
    }

    /// A document can be large, so its page is not updated on every heartbeat.
    var topics: Set<Topic> { id.isEmpty ? [.workers, .every(seconds: 5)] : [.every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        var model = Model(
            id: id,
            noun: kind.noun,
            isAgent: kind == .agent,
            isConfigured: monitor.celery.stateStore != nil,
            hasPartitions: monitor.celery.configuration.catalogue.partitions != nil,
            canOperate: canOperate,
            workers: SessionWorkerRow.all(
                monitor.inspector.known(age: 5),
                alive: monitor.fleet.workers.filter(\.isAlive).map(\.name),
                partitions: monitor.celery.configuration.catalogue.partitions
            )
        )
        guard model.isConfigured, !id.isEmpty else { return model }

        do {
            model.document = try await document(monitor)
            model.isMissing = model.document == nil
        } catch is DependencyUnavailable {
            // The page gets a note about the dependency.
        } catch {
            model.problem = "The lookup failed: " + monitor.redaction.text("\(error)")
        }
        return model
    }

    private func document(_ monitor: Monitor) async throws -> Document? {
        let store = kind.store(monitor.celery)
        let (stored, ttl) = try await monitor.ask(.state(of: monitor)) {
            (try await store.read(id, as: CeleryValue.self), try await store.timeToLive(id))
        }
        guard let stored else { return nil }

        let partitions = monitor.celery.configuration.catalogue.partitions
        let owner = await owner(monitor)
        let facts = [
            ("Version", "\(stored.version)"),
            ("Expires", ttl.map { "in \(Format.duration($0.secondsValue))" } ?? "never"),
            ("Partition", partitions.map { $0.name($0.partition(of: id)) }),
        ]
        return Document(
            documentFacts: FactGroup("", facts).groupFacts,
            ownerName: owner,
            ownerPath: owner.map { "/workers/\(Format.path($0))" },
            version: "\(stored.version)",
            values: KeyValues(value: monitor.redaction.value(stored.value)),
            tasksPath: "/tasks?q=\(Format.query(id))"
        )
    }

    /// The worker that runs the ordered tasks of this ID.
    private func owner(_ monitor: Monitor) async -> String? {
        let configuration = monitor.celery.configuration
        guard let partitions = configuration.catalogue.partitions, let client = monitor.celery.store?.client else {
            return nil
        }
        guard let table = try? await monitor.ask(.redis, { try await PartitionTable(client, configuration).read() }),
            let owner = table.assignment.owners[partitions.partition(of: id)]
        else { return nil }
        return table.members.contains(owner) ? owner : nil
    }
}
