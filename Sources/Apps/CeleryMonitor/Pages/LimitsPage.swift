import CeleryProtocol
import ChardAlerts
import ChardMonitorModel
import Foundation

/// The rate and time limits of all tasks on all workers.
struct LimitsPage: Page {
    struct Model: Sendable {
        var limits: [LimitRow]
        var summary: String
        /// The text of the search field.
        var words: String
        var problem: String?
        var canOperate: Bool
        /// How the partial `limits.html` names the workers that a change applies to.
        var worker = "all workers"
        var isForAll = true
    }

    static let path = "/limits"
    static let template = "limits"
    static let section: Section? = .workers

    private static let maxRows = 500

    /// Only tasks whose name contains this text are shown.
    private let words: String
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        words = String((request.value("q") ?? "").trimmingCharacters(in: .whitespaces).prefix(200))
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.workers, .every(seconds: 10)] }

    func title(_ model: Model) -> String { "Limits" }

    func model(_ monitor: Monitor) async throws -> Model {
        let workers = monitor.fleet.workers.filter(\.isAlive).map(\.name)
        var rows: [LimitRow] = []
        var problem: String? = nil
        do {
            rows = try await monitor.ask(.workers) {
                LimitRow.all(workers.isEmpty ? [] : try await monitor.inspector.limits(of: workers))
            }
        } catch is DependencyUnavailable {
            // The page gets a note, and its live update waits longer.
        } catch {
            problem = "Cannot inspect the workers: \(error)"
        }

        let shown = rows.filter { words.isEmpty || $0.taskName.lowercased().contains(words.lowercased()) }
        return Model(
            limits: Array(shown.prefix(Self.maxRows)),
            summary: "\(Format.number(shown.count, "task")) on \(Format.number(workers.count, "worker"))",
            words: words,
            problem: problem,
            canOperate: canOperate
        )
    }
}
