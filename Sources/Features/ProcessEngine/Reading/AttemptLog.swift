import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// Collects the attempts of a process from its events.
struct AttemptLog {
    /// The attempts by their calls, in the order in which they began.
    private(set) var attempts: OrderedDictionary<Int, StepReport.Attempt> = [:]
    /// The key of the process, from which the IDs of its calls are derived.
    private let process: String
    /// The call of each job's latest attempt, because most events do not name it.
    private var latestCalls: [Job: Int] = [:]
    /// The call of each compensation that is under way.
    private var undoCalls: [Job: Int] = [:]

    init(process: String) { self.process = process }

    /// Updates the attempts with the next event.
    ///
    /// - Parameter time: Milliseconds since 1970.
    mutating func apply(_ event: ProcessEvent, at time: Int) {
        if event.kind == .finished {
            for call in attempts.keys where attempts[call]?.ended == nil {
                attempts[call]?.ended = time
            }
        }
        guard let job = event.job else { return }

        let call = event.call ?? latestCalls[job] ?? 0
        let isRunning = attempts[call]?.outcome == .running
        switch event.kind {
        case .began:
            latestCalls[job] = call
            begin(call, job, at: time)
        case .ended where isRunning: end(call, .succeeded, event, at: time)
        case .failed where isRunning: end(call, .failed, event, at: time)
        case .dismissed where event.call != nil: attempts[call]?.outcome = .failed
        case .lapsed where isRunning, .skipped where isRunning: end(call, .inDoubt, event, at: time)
        case .late:
            end(call, .late, event, at: time)
            if job.former != nil { latestCalls[job] = call }
        case .retired: latestCalls[job] = latestCalls[Job(job.step, item: job.item)]
        case .undoBegan:
            guard let call = event.call else { return }
            undoCalls[job] = call
            begin(call, job, at: time, isCompensation: true)
        case .undoFailed: endCompensation(of: job, .failed, event, at: time)
        case .undoHalved: endCompensation(of: job, .succeeded, event, at: time)
        case .undone:
            attempts[call]?.isCompensated = true
            endCompensation(of: job, .succeeded, event, at: time)
        default: break
        }
    }

    private mutating func begin(_ call: Int, _ job: Job, at time: Int, isCompensation: Bool = false) {
        guard attempts[call] == nil else { return }
        let id = ProcessID.of(call: call, by: process)
        attempts[call] = StepReport.Attempt(id: id, job: job, isCompensation: isCompensation, began: time)
    }

    private mutating func endCompensation(
        of job: Job,
        _ outcome: StepReport.Attempt.Outcome,
        _ event: ProcessEvent,
        at time: Int
    ) {
        guard let call = undoCalls.removeValue(forKey: job) else { return }
        end(call, outcome, event, at: time)
    }

    private mutating func end(_ call: Int, _ outcome: StepReport.Attempt.Outcome, _ event: ProcessEvent, at time: Int) {
        guard var attempt = attempts[call] else { return }
        attempt.outcome = outcome
        attempt.ended = time
        attempt.result = event.value ?? .null
        let hasError = outcome == .failed || event.kind == .lapsed
        attempt.error = hasError ? event.text.map { ProcessText.error($0, type: event.type) } : nil
        attempts[call] = attempt
    }
}
