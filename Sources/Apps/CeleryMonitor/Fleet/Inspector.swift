import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardMonitorModel
import Logging
import Synchronization

/// Asks workers (`inspect`) when somebody looks, and remembers the answers for a moment.
///
/// Many who look at once share one question: a thousand workers are not asked by every viewer. Answers of foreign
/// workers may lack anything; what is not of the expected form counts as no answer.
final class Inspector: Sendable {
    private struct State {
        var reports: [String: WorkerReport] = [:]
        /// When a worker was last asked for everything.
        var asked: [String: Double] = [:]
        var surveyed = 0.0
        var surveys = 0
        var questions: [String: Task<Void, any Error>] = [:]
        /// Why the broker lets nobody ask, and when it said so.
        var refusal: (reason: String, time: Double)?
    }

    /// How long workers may take to answer; a worker that works answers within milliseconds.
    static let patience = Duration.milliseconds(1500)
    /// Answers of workers that were not heard of for so long are dropped; seconds.
    private static let memory = 900.0
    /// Seconds until one asks again who was refused.
    private static let refusalMemory = 300.0
    /// Names come from answers, and anybody may answer.
    private static let mostWorkers = 20_000

    private let celery: Celery
    private let changes: ChangeHub
    private let redaction: Redaction
    private let surveys = Remembered<Void>()
    private let state = Mutex(State())

    /// - Parameter redaction: Of arguments and of the workers' configuration.
    init(celery: Celery, changes: ChangeHub, redaction: Redaction) {
        self.redaction = redaction
        self.celery = celery
        self.changes = changes
    }

    /// What the worker says now; an answer of the last `age` seconds is taken instead.
    func report(_ worker: String, age: Double) async throws -> WorkerReport {
        let question = state.withLock { state -> Task<Void, any Error>? in
            if Self.now - (state.asked[worker] ?? 0) < age { return nil }
            if let running = state.questions[worker] { return running }
            let new = Task { try await self.ask(worker) }
            state.questions[worker] = new
            return new
        }
        try await question?.value
        return state.withLock { $0.reports[worker] } ?? WorkerReport(asked: Self.now)
    }

    /// The newest answers of all that have been asked; asks nobody.
    var known: [String: WorkerReport] { state.withLock { $0.reports } }

    /// Why the broker lets nobody ask the workers; nil: it does, as far as is known.
    var refusal: String? { state.withLock { $0.refusal?.reason } }

    /// Notes whether the broker's user may use remote control.
    private func note(_ error: (any Error)?) {
        let refusal = (error as? BrokerError).flatMap { $0.kind == .denied ? ("\($0)", Self.now) : nil }
        guard error == nil || refusal != nil else { return }
        state.withLock { $0.refusal = refusal }
    }

    /// The queues that a worker has said it consumes; nil when it has not been asked.
    func queues(of worker: String) -> [String]? { state.withLock { $0.reports[worker] }?.queueNames }

    /// The queues that any worker consumes, for a list to choose from.
    var servedQueues: [String] { Array(Set(known.values.flatMap { $0.queueNames ?? [] }).sorted().prefix(200)) }

    /// When all were last asked; seconds since 1970, 0 for never.
    var surveyed: Double { state.withLock { $0.surveyed } }

    /// Whether all workers have been asked more than once, so that one that is missing has not just been late.
    var hasAskedAgain: Bool { state.withLock { $0.surveys > 1 } }

    /// Asks all workers at once what they are (`stats`) and what they consume, unless that was done in the last `age`
    /// seconds.
    func survey(age: Double) async throws -> [String: WorkerReport] {
        try await surveys.value(age: .seconds(age)) { try await self.askAll() }
        return known
    }

    /// As `known`; asks all in the background when their answers are older than `age` seconds, and announces what came.
    func known(age: Double) -> [String: WorkerReport] {
        // Who was refused is refused again, and each time the broker logs it.
        let isRefused = state.withLock { $0.refusal.map { Self.now - $0.time < Self.refusalMemory } ?? false }
        if !isRefused { surveys.refresh(age: .seconds(age)) { try await self.askAll() } }
        return known
    }

    /// What a worker has of a task.
    struct Held: Sendable {
        /// `active`, `reserved` or `scheduled`.
        var state: String
        /// As `inspect` shows it.
        var info: CeleryValue
    }

    /// What the workers have of a task, by worker.
    ///
    /// - Parameter workers: Those that are alive, if all are known: the wait ends with the last one's answer.
    func query(_ id: String, workers: Set<String>?) async throws -> [String: Held] {
        let answers = try await celery.inspect(workers?.sorted(), timeout: Self.patience).queryTask(id)
        return answers.reduce(into: [:]) { found, answer in
            // `{id: [state, info]}` (`celery/worker/control.py`, query_task).
            guard let parts = answer.value[id]?.arrayValue, let state = parts.first?.stringValue else { return }
            found[answer.key] = Held(state: state, info: parts.count > 1 ? parts[1] : .null)
        }
    }

    /// The tasks that workers can run with their limits, as each worker writes them.
    func limits(of workers: [String]) async throws -> [[CeleryValue]] {
        let inspect = celery.inspect(workers, timeout: Self.patience)
        let items = LimitRow.items
        return try await inspect.registered(items.0, items.1, items.2).values.compactMap { Self.list($0) }
    }

    /// The replies for `TaskCatalog`, by worker.
    func registered(on workers: [String]) async throws -> CeleryMap {
        guard refusal == nil else { return [:] }
        do {
            let arguments: CeleryMap = ["describe": true, "taskinfoitems": ["throws", "acks_late"]]
            return try await celery.inspect(workers, timeout: Self.patience)("registered", arguments: arguments)
        } catch {
            note(error)
            throw error
        }
    }

    /// The time for which a worker holds a task, as it writes it.
    func eta(of id: String, at worker: String) async -> String? {
        let answers = try? await celery.inspect([worker], timeout: Self.patience).scheduled()
        return Self.list(answers?[worker])?.first { $0["request"]?["id"]?.stringValue == id }?["eta"]?.stringValue
    }

    /// Forgets what was answered, after something was changed.
    func expire() {
        surveys.expire()
        state.withLock { state in
            state.surveyed = 0
            state.asked = [:]
        }
    }

    // MARK: Asking

    private func askAll() async throws {
        let inspect = celery.inspect(timeout: Self.patience)
        let answers: (stats: CeleryMap, queues: CeleryMap)
        do {
            answers = try await inspect.statsAndQueues()
            note(nil)
        } catch {
            note(error)
            throw error
        }
        let now = Self.now
        state.withLock { state in
            state.reports = state.reports.filter { now - $0.value.asked < Self.memory }
            for name in state.reports.keys { state.reports[name]?.missed += 1 }
            for name in Set(answers.stats.keys).union(answers.queues.keys) {
                guard state.reports[name] != nil || state.reports.count < Self.mostWorkers else { continue }
                var report = state.reports[name] ?? WorkerReport(asked: now)
                (report.asked, report.missed) = (now, 0)
                report.stats = Self.map(answers.stats[name]) ?? report.stats
                report.activeQueues = Self.list(answers.queues[name]) ?? report.activeQueues
                state.reports[name] = report
            }
            state.surveyed = now
            state.surveys += 1
        }
        changes.announce(.workers)
    }

    private func ask(_ worker: String) async throws {
        defer { state.withLock { $0.questions[worker] = nil } }
        let inspect = celery.inspect([worker], timeout: Self.patience)
        var report = WorkerReport(asked: Self.now)
        let ((stats, queues), (scheduled, active, reserved), (registered, revoked, conf)) = try await concurrently(
            { try await inspect.statsAndQueues() },
            {
                try await concurrently(
                    { try await inspect("scheduled", arguments: ["own": true]) },
                    { try await inspect.active() },
                    { try await inspect.reserved() }
                )
            },
            {
                try await concurrently(
                    { try await inspect.registered() },
                    { try await inspect.revoked() },
                    { try await inspect.configuration() }
                )
            }
        )
        report.stats = Self.map(stats[worker])
        report.activeQueues = Self.list(queues[worker])
        report.registered = Self.list(registered[worker])
        report.scheduled = Self.list(scheduled[worker])?.map(redaction.value)
        report.active = Self.list(active[worker])?.map(redaction.value)
        report.reserved = Self.list(reserved[worker])?.map(redaction.value)
        report.revoked = Self.list(revoked[worker])
        report.configuration = Self.map(conf[worker]).flatMap { redaction.value(.map($0)).mapValue }
        state.withLock { [report] state in
            state.reports[worker] = report
            state.asked[worker] = report.asked
        }
    }

    /// A worker that does not know the command answers `{"error": …}`.
    static func map(_ value: CeleryValue?) -> CeleryMap? {
        guard let map = value?.mapValue, map["error"] == nil || map.count > 1 else { return nil }
        return map
    }

    /// Python workers answer null for an empty list of queues.
    static func list(_ value: CeleryValue?) -> [CeleryValue]? {
        switch value {
        case .array(let items): Array(items.prefix(10_000))
        case .null: []
        default: nil
        }
    }

    private static var now: Double { WallClock.seconds }
}
