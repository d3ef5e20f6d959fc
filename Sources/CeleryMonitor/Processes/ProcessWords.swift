import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres
import OrderedCollections
import ProcessEngine

/// How pages speak of processes.
enum ProcessWords {
    /// The class of a badge: see style.css.
    static func style(_ status: ProcessState.Status) -> String {
        switch status {
        case .completed: "good"
        case .stuck, .failed: "critical"
        case .undoing, .cancelled, .undone: "warning"
        case .queued, .running: "note"
        }
    }

    /// As a task's state has it, so that graphs and lists have one set of colours.
    static func style(_ status: JobState.Status) -> String {
        switch status {
        case .pending, .skipped: "pending"
        case .running, .undoing: "started"
        case .resting, .undoResting: "retry"
        case .done: "success"
        case .failed: "failure"
        case .undone: "revoked"
        }
    }

    static func text(_ status: JobState.Status) -> String {
        switch status {
        case .pending: "not begun"
        case .resting: "waits for its next try"
        case .undoResting: "its undoing is tried again"
        case .undoing: "is undone"
        default: status.rawValue
        }
    }

    /// What a step does, in a few words.
    static func text(_ step: StepDefinition) -> String {
        switch step.work {
        case .task(let task): task.task
        case .map(let task, _, _): "\(task.task), for each"
        case .approval(let role): role.map { "a decision of \($0)" } ?? "a decision"
        case .pause(let time): "waits \(Format.duration(Double(time) / 1000))"
        case .until: "waits for a time"
        case .signal(let name): "waits for \(name)"
        case .process(let name, let range, _): "\(name) \(range)"
        }
    }

    static func text(_ event: ProcessEvent) -> String {
        let words: String =
            switch event.kind {
            case .started: "asked for"
            case .admitted: "its turn has come"
            case .began: "begins"
            case .opened: "goes over \(event.value.map(json) ?? "") items"
            case .ended: "has ended"
            case .failed: event.until == nil ? "has failed" : "has failed and is tried again"
            case .lapsed: "gave no word in its time"
            case .skipped: "is passed over"
            case .signalled, .received: "signal"
            case .undoing: "all is undone"
            case .undoBegan: "is being undone"
            case .undoFailed: "could not be undone yet"
            case .undone: "is undone"
            case .stuck: "somebody must decide"
            case .hastened: "is tried at once"
            case .reset: "begins anew"
            case .resumed: "goes on"
            case .claimed: "is undone with its parent"
            case .corrected: "other input"
            case .noted: ""
            case .finished: event.status?.rawValue ?? "over"
            }
        return [words, event.text ?? ""].filter { !$0.isEmpty }.joined(separator: ": ")
    }

    static func json(_ value: CeleryValue) -> String { String(decoding: JSONWriter.bytes(value), as: UTF8.self) }
}

extension Monitor {
    /// - Throws: `PageError` where no database for processes is named.
    func engine() throws(PageError) -> ProcessEngine {
        guard let processes else {
            throw .unavailable(
                "No database for processes is named: set processes.url in queues.yaml, or CHARD_PROCESSES_URL."
            )
        }
        return processes
    }

    /// Asks the database; what it says is told as a page's own trouble.
    func asking<Answer: Sendable>(_ body: (ProcessEngine) async throws -> Answer) async throws -> Answer {
        do {
            return try await body(try engine())
        } catch let error as PostgresError {
            // The tables are made by the first worker, or by `chard process publish`.
            guard error.isMissingTable else {
                throw PageError.unavailable("The database of the processes can't be asked: \(error)")
            }
            throw PageError.notFound("Nothing is published yet: chard process publish processes/")
        }
    }
}
