import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// Collects the attempts of a process from its events.
struct AttemptLog {
    /// By call, in the order in which they began.
    private(set) var attempts: OrderedDictionary<Int, StepReport.Attempt> = [:]
    private let process: String
    private var latest: [Job: Int] = [:]
    private var compensations: [Job: Int] = [:]

    init(process: String) { self.process = process }

    /// - Parameter time: Milliseconds since 1970.
    mutating func apply(_ event: ProcessEvent, at time: Int) {
        if event.kind == .finished {
            for call in attempts.keys where attempts[call]?.ended == nil { attempts[call]?.ended = time }
        }
        guard let job = event.job else { return }
        let call = event.call ?? latest[job] ?? 0
        let isRunning = attempts[call]?.outcome == .running
        switch event.kind {
        case .began:
            latest[job] = call
            begin(call, job, at: time)
        case .ended where isRunning: end(call, .succeeded, event, at: time)
        case .failed where isRunning: end(call, .failed, event, at: time)
        case .dismissed where event.call != nil: attempts[call]?.outcome = .failed
        case .lapsed where isRunning, .skipped where isRunning: end(call, .inDoubt, event, at: time)
        case .late:
            end(call, .late, event, at: time)
            if job.former != nil { latest[job] = call }
        case .retired: latest[job] = latest[Job(job.step, item: job.item)]
        case .undoBegan:
            guard let call = event.call else { return }
            compensations[job] = call
            begin(call, job, at: time, isCompensation: true)
        case .undoFailed, .undoHalved, .undone:
            if event.kind == .undone { attempts[call]?.isCompensated = true }
            guard let call = compensations.removeValue(forKey: job) else { return }
            end(call, event.kind == .undoFailed ? .failed : .succeeded, event, at: time)
        default: break
        }
    }

    private mutating func begin(_ call: Int, _ job: Job, at time: Int, isCompensation: Bool = false) {
        guard attempts[call] == nil else { return }
        let id = ProcessID.of(call: call, by: process)
        attempts[call] = StepReport.Attempt(id: id, job: job, isCompensation: isCompensation, began: time)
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
