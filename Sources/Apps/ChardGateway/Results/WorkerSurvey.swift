import CeleryWorker
import ChardIO
import Synchronization

/// Without `-A`, asks the workers how they store results, to find those whose tasks would stay PENDING.
///
/// It asks at the start, while tasks are pending, and while it has a finding. Findings stay while no worker is running.
final class WorkerSurvey: Sendable {
    private struct State {
        /// The messages for the operator, one for each kind of obstacle.
        var findings: [String] = []
        /// The tasks of the workers with an obstacle.
        var hidden: Set<String> = []
        /// The obstacles and settings that have been logged.
        var logged: Set<String> = []
        var resultLifetime: Duration?
        /// When a result of each task was last read.
        var lastResultAt: [String: MonotonicTime] = [:]
        var schedule = Schedule.due(MonotonicTime(nanoseconds: 0))

        /// Marks a survey as running if one is due, and returns whether it has done so.
        mutating func beginSurveyIfDue() -> Bool {
            guard case .due(let time) = schedule, time <= .now else { return false }
            schedule = .running
            return true
        }

        /// Replaces the findings with those about these workers.
        ///
        /// - Returns: The messages that have not been logged yet.
        mutating func record(_ workers: [Worker], ownBackend: ResultBackendSettings) -> [String] {
            var messageByCause: OrderedDictionary<String, String> = [:]
            findings = []
            hidden = []
            for worker in workers {
                let hasSeenResults = worker.tasks.contains(where: hasRecentResult)
                if let obstacle = worker.settings.obstacle(for: ownBackend, hasSeenResults: hasSeenResults) {
                    hidden.formUnion(worker.tasks)
                    guard messageByCause[obstacle] == nil else { continue }
                    let finding = "cannot read the results of \(worker.name), which \(obstacle); \(advice)"
                    findings.append(finding)
                    messageByCause[obstacle] = finding
                } else if let setting = worker.settings.separatingSetting, messageByCause[setting] == nil {
                    messageByCause[setting] =
                        "\(worker.name) has \(setting), so it can miss a cancel while it is not running; \(advice)"
                }
            }
            resultLifetime = workers.compactMap(\.settings.resultLifetime).min()

            let newMessages = messageByCause.filter { !logged.contains($0.key) }.map(\.value)
            logged = Set(messageByCause.keys)
            return newMessages
        }

        private func hasRecentResult(of task: String) -> Bool {
            guard let readAt = lastResultAt[task] else { return false }
            return .now < readAt.advanced(by: recentResultAge)
        }
    }

    /// When the next survey may start.
    private enum Schedule {
        case due(MonotonicTime)
        /// A survey is in progress, and its end sets the time of the next.
        case running
    }

    /// A worker that has registered a task that some client may send.
    private struct Worker {
        let name: String
        let tasks: [String]
        let settings: WorkerResultSettings
    }

    private static let maxTrackedTasks = 10_000
    /// A result that was read within this time shows that the gateway can see the results of its task.
    private static let recentResultAge = Duration.seconds(300)
    private static let intervalAfterReplies = Duration.seconds(30)
    /// Workers may be starting, so a survey without replies is repeated sooner.
    private static let intervalWithoutReplies = Duration.seconds(2)
    private static let replyTimeout = Duration.seconds(3)
    private static let advice = "start the gateway as chard -A APP gateway"

    private let celery: Celery
    private let policies: [ClientPolicy]
    private let state = Mutex(State())

    init(_ celery: Celery, context: GatewayContext) {
        self.celery = celery
        policies = context.settings.access.clients.values.map(\.policy)
    }

    /// Why the results of some tasks never arrive, with the fix.
    var finding: String? { state.withLock { $0.findings.first } }
    var resultLifetime: Duration? { state.withLock { $0.resultLifetime } }

    /// Whether a worker of this task stores its states where the gateway cannot see them.
    func hides(_ task: String) -> Bool { state.withLock { $0.hidden.contains(task) } }

    /// Records that the gateway has read a result of this task.
    func noteResult(of task: String) {
        state.withLock { state in
            if state.lastResultAt.count < Self.maxTrackedTasks || state.lastResultAt[task] != nil {
                state.lastResultAt[task] = .now
            }
        }
    }

    /// Starts a survey, unless one is in progress or has just ended.
    func refresh() {
        guard state.withLock({ $0.beginSurveyIfDue() }) else { return }
        Task {
            let workers = await askWorkers()
            if !workers.isEmpty { record(workers) }

            let interval = workers.isEmpty ? Self.intervalWithoutReplies : Self.intervalAfterReplies
            state.withLock { $0.schedule = .due(MonotonicTime.now.advanced(by: interval)) }
        }
    }

    /// Returns the workers that have replied, and that have a task which some client may send.
    private func askWorkers() async -> [Worker] {
        let (registeredReplies, reports, confs) = await concurrently(
            { await self.ask("registered") },
            { await self.ask("report") },
            { await self.ask("conf") }
        )

        var workers: [Worker] = []
        for (name, entries) in registeredReplies.sorted(by: { $0.key < $1.key }) {
            // Other apps may share the broker, so only the tasks that clients may send count.
            let registered = (entries.arrayValue ?? []).compactMap(RegisteredNames.taskName)
            let tasks = registered.filter { task in policies.contains { $0.allows(task: task) } }
            guard !tasks.isEmpty, let report = reports[name], let conf = confs[name] else { continue }
            workers.append(Worker(name: name, tasks: tasks, settings: WorkerResultSettings(report: report, conf: conf)))
        }
        return workers
    }

    /// Replaces the findings, and logs those that are new.
    private func record(_ workers: [Worker]) {
        let messages = state.withLock { $0.record(workers, ownBackend: celery.configuration.resultBackend) }
        for message in messages { celery.logger.warning("gateway: \(message)") }
    }

    /// Broadcasts a remote control command, and returns the replies by worker.
    private func ask(_ command: String) async -> [String: CeleryValue] {
        let replies = try? await celery.control.broadcast(command, ControlClient.Options(timeout: Self.replyTimeout))
        return Dictionary((replies ?? []).map { ($0.node, $0.value) }) { first, _ in first }
    }
}
