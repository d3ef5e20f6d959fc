import CeleryProtocol
import OrderedCollections

/// Decides what happens next in a process. It knows no clock and does nothing itself: it tells events, which are to be stored, and
/// effects, which are to be caused once they are.
package struct ProcessMachine {
    /// Items of a list that a step may go over.
    package static let maxItems = 10_000
    /// Failed tries to undo before somebody is told.
    static let patience = 5
    private static let longestRest = 3_600_000

    package let definition: ProcessDefinition
    /// Which process it is, for templates.
    package let id: String
    package let project: String?
    /// Milliseconds since 1970.
    package let now: Int
    /// Where large values are kept; nil: in the state.
    let shelf: (any ArtifactShelf)?
    package private(set) var state: ProcessState
    package private(set) var events: [ProcessEvent] = []
    package private(set) var effects: [ProcessEffect] = []

    package init(
        _ definition: ProcessDefinition,
        _ state: ProcessState,
        id: String,
        project: String? = nil,
        now: Int,
        shelf: (any ArtifactShelf)? = nil
    ) {
        self.shelf = shelf
        (self.definition, self.state, self.id, self.project, self.now) = (definition, state, id, project, now)
    }

    /// Begins a process.
    ///
    /// - Parameters:
    ///   - input: Checked by the definition.
    ///   - isQueued: Whether it must wait for its turn.
    package mutating func start(_ input: CeleryMap, parent: ProcessState.Parent? = nil, isQueued: Bool = false) {
        record(
            ProcessEvent(
                .started,
                call: parent?.call,
                text: parent?.process,
                value: .map(input),
                status: isQueued ? .queued : nil
            )
        )
        advance()
    }

    /// Carries out a command and all that follows from it. Reports that nobody waits for change nothing.
    package mutating func handle(_ command: ProcessCommand) throws(ProcessRefusal) {
        switch command {
        case .succeeded(let call, let result): succeeded(call, result)
        case .failed(let call, let error): failed(call, error)
        case .signal(let name, let value): signal(name, value)
        case .look: look()
        case .admit: if state.status == .queued { record(ProcessEvent(.admitted)) }
        case .undo(let call): undo(call)
        default: try handleRequest(command)
        }
        advance()
    }

    // MARK: For its extensions

    mutating func record(_ event: ProcessEvent) {
        let event = shelved(event)
        state.apply(event, at: now)
        events.append(event)
    }

    mutating func cause(_ effect: ProcessEffect) { effects.append(effect) }

    /// The number of the next call.
    var nextCall: Int { state.calls + 1 }

    /// When it is tried again after so many tries.
    func rest(after tries: Int, first: Int) -> Int {
        now + min(Self.longestRest, first << min(max(0, tries - 1), 20))
    }

    mutating func advance() {
        var before = -1
        while events.count != before {
            before = events.count
            switch state.status {
            case .running: advanceSteps()
            case .undoing, .stuck: if state.outcome != nil { advanceUndoing() }
            default: return
            }
        }
    }

    mutating func finish(_ status: ProcessState.Status, output: CeleryValue = .null, reason: String? = nil) {
        record(ProcessEvent(.finished, text: reason, value: output.isNull ? nil : output, status: status))
        guard let parent = state.parent else { return }
        if status == .completed || state.isClaimed { return cause(.report(parent, output)) }
        cause(
            .reportFailure(parent, "\(definition.title) \(status.rawValue): \(state.reason ?? "no reason was given")")
        )
    }

    // MARK: Reports

    private mutating func succeeded(_ call: Int, _ result: CeleryValue) {
        guard let job = state.job(ofCall: call) else { return }
        record(
            state[job].status == .undoing
                ? ProcessEvent(.undone, job) : ProcessEvent(.ended, job, value: result.isNull ? nil : result)
        )
    }

    private mutating func failed(_ call: Int, _ error: String) {
        guard let job = state.job(ofCall: call) else { return }
        if state[job].status == .undoing { undoFailed(job, error) } else { fail(job, error) }
    }

    /// - Parameters:
    ///   - isFinal: Whether another try can't help.
    ///   - isDoubtful: Whether it may have had an effect.
    mutating func fail(_ job: Job, _ error: String, isFinal: Bool = false, isDoubtful: Bool = false) {
        var until: Int?
        if let step = definition[job.step], !isFinal, state.status == .running, state[job].tries <= step.retries {
            until = rest(after: state[job].tries, first: step.backoff)
        }
        record(ProcessEvent(isDoubtful ? .lapsed : .failed, job, until: until, text: error))
    }

    private mutating func signal(_ name: String, _ value: CeleryValue) {
        guard !state.status.isOver else { return }
        for step in definition.steps where step.work == .signal(name) && state[Job(step.name)].status == .running {
            return record(ProcessEvent(.ended, Job(step.name), value: value))
        }
        record(ProcessEvent(.signalled, text: name, value: value))
    }

    /// What was to happen by itself by now.
    private mutating func look() {
        guard let due = state.due, due <= now else { return }
        for step in definition.steps {
            guard let known = state.steps[step.name] else { continue }
            for (item, job) in [(nil, known.job)] + known.items.enumerated().map({ ($0, $1) }) where job.isActive {
                if let due = job.due, due <= now { lapse(step, Job(step.name, item: item)) }
            }
        }
    }

    private mutating func lapse(_ step: StepDefinition, _ job: Job) {
        let span = TimeSpan.text(step.within ?? 0)
        if state[job].status == .undoing { return undoFailed(job, "nobody has heard of its end within \(span)") }
        switch step.work {
        case .pause, .until: record(ProcessEvent(.ended, job))
        case .approval: fail(job, "nobody has decided within \(span)", isFinal: true)
        case .signal(let name): fail(job, "no signal \(name) has come within \(span)", isFinal: true)
        case .process:
            cause(.cancel(call: state[job].call))
            fail(job, "it has not ended within \(span)", isDoubtful: true)
        case .task, .map: fail(job, "nobody has heard of its end within \(span)", isDoubtful: true)
        }
    }
}
