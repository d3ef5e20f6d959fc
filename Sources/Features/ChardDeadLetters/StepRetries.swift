import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// Retries steps through their durable processes. A copy of a step's task would not report to the process, which would
/// then run the step a second time.
///
/// It reads each process once, however many of its tasks are retried.
package struct StepRetries: Sendable {
    /// How a task relates to the current state of its durable process.
    package enum Standing: Sendable, Hashable {
        /// The process is waiting for this very task.
        case awaited
        /// The process is stuck on this task, so retrying the process runs the step again.
        case retryable(process: String, step: String)
        /// The task must not be retried, for the given reason.
        case refused(String)
    }

    /// Reads a process by its ID, or returns nil if there is none.
    package typealias Read = @Sendable (_ process: String) async throws -> ProcessDetails?

    /// The result of reading a process.
    private enum Lookup: Sendable {
        /// The standings of the process's attempts, by task ID.
        case loaded([String: Standing])
        case missing
        case failed
    }

    /// Without its process, a step is recognized by its ID. This many of the process's possible IDs are tried.
    private static let maxCalls = 2000

    private let engine: ProcessEngine?
    private let read: Read
    private var processes: [String: Lookup] = [:]
    /// The IDs of the processes that have been retried.
    private var retried: Set<String> = []

    package init(_ engine: ProcessEngine?, read: Read? = nil) {
        self.engine = engine
        self.read = read ?? { try await engine?.process($0) }
    }

    /// Returns nil if the task is not a step.
    package mutating func standing(of task: TaskRecord) async -> Standing? {
        guard task.isProcessStep, let process = task.rootID else { return nil }

        switch await lookUp(process) {
        case .loaded(let standings):
            return standings[task.id] ?? .refused("It belongs to a durable process. Use the page of the process.")
        case .failed:
            guard Self.isStepID(task.id, of: process) else { return nil }
            return .refused("It is a step of a durable process, and the process database is unavailable.")
        case .missing:
            guard Self.isStepID(task.id, of: process) else { return nil }
            return .refused(
                engine == nil
                    ? "It is a step of a durable process. Set processes.url to retry it through its process."
                    : "It is a step of a durable process that has been deleted."
            )
        }
    }

    private mutating func lookUp(_ process: String) async -> Lookup {
        if let cached = processes[process] { return cached }
        let lookup: Lookup
        do {
            lookup = try await read(process).map { .loaded(Self.standings($0)) } ?? .missing
        } catch {
            lookup = .failed
        }
        processes[process] = lookup
        return lookup
    }

    private static func isStepID(_ id: String, of process: String) -> Bool {
        (0...maxCalls).contains { ProcessID.of(call: $0, by: process) == id }
    }

    /// Retries all failed steps of the process, unless this value has already retried it.
    package mutating func retry(_ process: String, by who: String) async throws(PageError) {
        guard !retried.contains(process) else { return }
        do {
            // Naming the step would restart it if another operator has just retried it.
            try await engine?.perform(.retry(step: nil, input: nil, by: who), on: process)
            retried.insert(process)
        } catch let refusal as ProcessRefusal {
            throw .badRequest("Its process rejected the retry: \(refusal).")
        } catch {
            throw .unavailable("Cannot retry the step through its process: \(error)")
        }
    }

    /// The standing of each attempt of a process, by task ID.
    private static func standings(_ details: ProcessDetails) -> [String: Standing] {
        var standings: [String: Standing] = [:]
        for step in details.steps {
            let latestIDs = Dictionary(step.attempts.map { ($0.job, $0.id) }) { _, later in later }
            for attempt in step.attempts {
                let isLatest = latestIDs[attempt.job] == attempt.id
                standings[attempt.id] = standing(of: attempt, isLatest: isLatest, step: step, process: details.summary)
            }
        }
        return standings
    }

    /// - Parameter isLatest: Whether no later attempt of the same job exists.
    private static func standing(
        of attempt: StepReport.Attempt,
        isLatest: Bool,
        step: StepReport,
        process: ProcessSummary
    ) -> Standing {
        if attempt.outcome == .running { return .awaited }
        guard isLatest else { return .refused("Its process has already retried the step.") }
        guard attempt.outcome == .failed || attempt.outcome == .inDoubt else {
            return .refused("It is a step that has succeeded. Use the page of its process.")
        }

        let isStuckOnStep = process.status == .stuck && step.state.job.status == .failed && !step.definition.isOptional
        guard isStuckOnStep else {
            return .refused("Its process is not stuck on this step. Use the page of the process.")
        }
        return .retryable(process: process.id, step: step.name)
    }
}
