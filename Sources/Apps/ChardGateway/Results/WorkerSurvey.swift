import CeleryWorker
import ChardIO
import Synchronization

/// Without `-A`, asks the workers how they store results, to find those whose tasks would stay PENDING.
///
/// It asks at the start, while tasks are pending, and while it has a finding. Findings stay while no worker is running.
final class WorkerSurvey: Sendable {
    private struct State {
        /// For the operator, one for each kind of obstacle.
        var findings: [String] = []
        /// The tasks of the workers with an obstacle.
        var hidden: Set<String> = []
        var logged: Set<String> = []
        var resultLifetime: Duration?
        /// When a result of each task was last read.
        var seen: [String: MonotonicTime] = [:]
        var next = MonotonicTime(nanoseconds: 0)
    }

    private static let advice = "start the gateway as chard -A APP gateway"

    private let celery: Celery
    private let policies: [ClientPolicy]
    private let state = Mutex(State())

    init(_ celery: Celery, context: GatewayContext) {
        self.celery = celery
        policies = context.settings.access.clients.values.map(\.policy)
    }

    var finding: String? { state.withLock { $0.findings.first } }
    var resultLifetime: Duration? { state.withLock { $0.resultLifetime } }

    func hides(_ task: String) -> Bool { state.withLock { $0.hidden.contains(task) } }

    func noteResult(of task: String) {
        state.withLock { if $0.seen.count < 10_000 || $0.seen[task] != nil { $0.seen[task] = .now } }
    }

    /// Starts a survey, unless one is in progress or has just ended.
    func refresh() {
        let isDue = state.withLock { state in
            guard state.next <= .now else { return false }
            state.next = .distantFuture
            return true
        }
        guard isDue else { return }
        Task {
            let hasAnswers = await survey()
            state.withLock { $0.next = MonotonicTime.now.advanced(by: .seconds(hasAnswers ? 30 : 2)) }
        }
    }

    private func survey() async -> Bool {
        async let (names, reports, confs) = (ask("registered"), ask("report"), ask("conf"))
        var workers: [(name: String, tasks: [String], settings: WorkerResultSettings)] = []
        let (report, conf) = await (reports, confs)
        for (worker, entries) in await names.sorted(by: { $0.key < $1.key }) {
            // Other apps may share the broker.
            let tasks = (entries.arrayValue ?? []).compactMap(RegisteredNames.taskName)
                .filter { task in policies.contains { $0.allows(task: task) } }
            guard !tasks.isEmpty, report[worker] != nil, conf[worker] != nil else { continue }
            workers.append((worker, tasks, WorkerResultSettings(report: report[worker], conf: conf[worker])))
        }
        guard !workers.isEmpty else { return false }
        for line in state.withLock({ record(workers, in: &$0) }) { celery.logger.warning("gateway: \(line)") }
        return true
    }

    /// - Returns: What has not been logged yet.
    private func record(
        _ workers: [(name: String, tasks: [String], settings: WorkerResultSettings)],
        in state: inout State
    ) -> [String] {
        var lines: OrderedDictionary<String, String> = [:]
        state.findings = []
        state.hidden = []
        for (name, tasks, settings) in workers {
            let isSeen = tasks.contains { state.seen[$0].map { .now < $0.advanced(by: .seconds(300)) } == true }
            if let obstacle = settings.obstacle(for: celery.configuration.resultBackend, hasSeenResults: isSeen) {
                state.hidden.formUnion(tasks)
                guard lines[obstacle] == nil else { continue }
                state.findings.append("cannot read the results of \(name), which \(obstacle); \(Self.advice)")
                lines[obstacle] = state.findings.last
            } else if let setting = settings.separatingSetting, lines[setting] == nil {
                lines[setting] =
                    "\(name) has \(setting), so it can miss a cancel while it is not running; \(Self.advice)"
            }
        }
        state.resultLifetime = workers.compactMap(\.settings.resultLifetime).min()
        defer { state.logged = Set(lines.keys) }
        return lines.filter { !state.logged.contains($0.key) }.map(\.value)
    }

    private func ask(_ command: String) async -> [String: CeleryValue] {
        let replies = try? await celery.control.broadcast(command, ControlClient.Options(timeout: .seconds(3)))
        return Dictionary((replies ?? []).map { ($0.node, $0.value) }) { first, _ in first }
    }
}
