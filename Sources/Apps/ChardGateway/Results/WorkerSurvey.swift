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
        var seen: [String: MonotonicTime] = [:]
        var nextSurvey = MonotonicTime(nanoseconds: 0)
    }

    /// A worker that has registered a task that some client may send.
    private struct Worker {
        let name: String
        let tasks: [String]
        let settings: WorkerResultSettings
    }

    private static let maxSeenTasks = 10_000
    /// A result that was read within this time shows that the gateway can see the results of its task.
    private static let seenLifetime = Duration.seconds(300)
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
            if state.seen.count < Self.maxSeenTasks || state.seen[task] != nil { state.seen[task] = .now }
        }
    }

    /// Starts a survey, unless one is in progress or has just ended.
    func refresh() {
        let isDue = state.withLock { state in
            guard state.nextSurvey <= .now else { return false }
            state.nextSurvey = .distantFuture
            return true
        }
        guard isDue else { return }
        Task {
            let hasReplies = await survey()
            state.withLock { $0.nextSurvey = MonotonicTime.now.advanced(by: .seconds(hasReplies ? 30 : 2)) }
        }
    }

    /// - Returns: Whether a relevant worker has replied.
    private func survey() async -> Bool {
        async let registeredReplies = ask("registered")
        async let reportReplies = ask("report")
        async let confReplies = ask("conf")
        let reports = await reportReplies
        let confs = await confReplies

        var workers: [Worker] = []
        for (name, entries) in await registeredReplies.sorted(by: { $0.key < $1.key }) {
            // Other apps may share the broker, so only the tasks that clients may send count.
            let registered = (entries.arrayValue ?? []).compactMap(RegisteredNames.taskName)
            let tasks = registered.filter { task in policies.contains { $0.allows(task: task) } }
            guard !tasks.isEmpty, let report = reports[name], let conf = confs[name] else { continue }
            workers.append(Worker(name: name, tasks: tasks, settings: WorkerResultSettings(report: report, conf: conf)))
        }
        guard !workers.isEmpty else { return false }

        let messages = state.withLock { record(workers, in: &$0) }
        for message in messages { celery.logger.warning("gateway: \(message)") }
        return true
    }

    /// Replaces the findings with those about these workers.
    ///
    /// - Returns: The messages that have not been logged yet.
    private func record(_ workers: [Worker], in state: inout State) -> [String] {
        var messageByCause: OrderedDictionary<String, String> = [:]
        state.findings = []
        state.hidden = []
        let ownBackend = celery.configuration.resultBackend
        for worker in workers {
            let name = worker.name
            let settings = worker.settings
            let hasSeenResults = worker.tasks.contains { task in
                guard let seenAt = state.seen[task] else { return false }
                return .now < seenAt.advanced(by: Self.seenLifetime)
            }

            if let obstacle = settings.obstacle(for: ownBackend, hasSeenResults: hasSeenResults) {
                state.hidden.formUnion(worker.tasks)
                guard messageByCause[obstacle] == nil else { continue }
                state.findings.append("cannot read the results of \(name), which \(obstacle); \(Self.advice)")
                messageByCause[obstacle] = state.findings.last
            } else if let setting = settings.separatingSetting, messageByCause[setting] == nil {
                messageByCause[setting] =
                    "\(name) has \(setting), so it can miss a cancel while it is not running; \(Self.advice)"
            }
        }
        state.resultLifetime = workers.compactMap(\.settings.resultLifetime).min()

        let newMessages = messageByCause.filter { !state.logged.contains($0.key) }.map(\.value)
        state.logged = Set(messageByCause.keys)
        return newMessages
    }

    /// Broadcasts a remote control command, and returns the replies by worker.
    private func ask(_ command: String) async -> [String: CeleryValue] {
        let replies = try? await celery.control.broadcast(command, ControlClient.Options(timeout: .seconds(3)))
        return Dictionary((replies ?? []).map { ($0.node, $0.value) }) { first, _ in first }
    }
}
