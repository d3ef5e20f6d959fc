import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import ChardStores

/// The `once` steps that were interrupted, with forms that resolve them.
struct DoubtsPage: Page {
    struct Row: Sendable {
        var stepID: String
        var stepName: String
        var reason: String
        var tenant: String?
        var client: String?
        var taskName: String?
        var taskPath: String?
        var began: FormattedTime?
    }

    struct Model: Sendable {
        var steps: [Row] = []
        /// How many steps are not shown, such as "3 newer steps".
        var more: String?
        var isConfigured: Bool
        /// Whether it is certain that no step is in doubt. It is false if the steps could not be listed.
        var hasNone = false
        var canOperate: Bool
        var problem: String?
    }

    static let path = "/doubts"
    static let template = "doubts"
    static let section: Section? = .doubts
    private static let maxRows = 100

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        var model = Model(isConfigured: monitor.celery.onceStore != nil, canOperate: canOperate)
        guard model.isConfigured else { return model }

        do {
            let steps = try await monitor.ask(.redis) { try await monitor.doubts.refresh(monitor.celery) }
            model.steps = steps.prefix(Self.maxRows).map { Self.row(monitor.redacted($0)) }
            model.hasNone = steps.isEmpty
            if steps.count > Self.maxRows { model.more = Format.number(steps.count - Self.maxRows, "newer step") }
        } catch is DependencyUnavailable {
            // The page gets a note about the dependency.
        } catch {
            model.problem = "Cannot list the steps: " + monitor.redaction.text("\(error)")
        }
        return model
    }

    private static func row(_ step: DoubtfulStep) -> Row {
        Row(
            stepID: step.id,
            stepName: Format.short(step.name, 300),
            reason: step.reason,
            tenant: step.tenant,
            client: step.client,
            taskName: step.task,
            taskPath: step.taskID.map { "/tasks/\(Format.path($0))" },
            began: step.since.map { Format.time($0) }
        )
    }
}
