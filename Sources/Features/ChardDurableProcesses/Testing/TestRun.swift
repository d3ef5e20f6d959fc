import CeleryProtocol
import OrderedCollections

/// Drives `ProcessMachine` for one test case, in place of the engine, the workers and the clock.
struct TestRun {
    /// The process under test, or one of its subprocesses.
    struct Process {
        var definition: ProcessDefinition
        var id: String
        /// The steps that lead to the process, for example `ship/`. It is empty for the process under test.
        var path = ""
        var state = ProcessState()
        /// The time of the process's current timer in the agenda.
        var timer: Int?
        /// The subprocesses, by the call that started them.
        var subprocesses: [Int: Subprocess] = [:]
        /// Whether its latest compensation got the last reply of a stub, which every retry will get too.
        var isUndoRepeating = false
    }

    enum Subprocess {
        /// The subprocess runs, at this index in `processes`.
        case real(Int)
        /// A stub replies in place of the subprocess.
        case stubbed(Job)
        /// The subprocess was stubbed and then cancelled, so its stub's reply no longer counts.
        case cancelled
    }

    /// One event in the timeline.
    struct TimelineEntry: Sendable {
        /// Milliseconds after the start.
        var time: Int
        var step: String
        var text: String
    }

    /// The index of the process under test in `processes`.
    static let rootIndex = 0

    let test: ProcessTestCase
    var processes: [Process]
    var agenda = Agenda()
    var calls: [Call] = []
    var timeline: [TimelineEntry] = []
    /// Why the case fails, whatever it expects.
    var problems: [(text: String, line: Int?)] = []
    /// The number of replies taken from each stub.
    var uses: [String: Int] = [:]
    /// The virtual time, in milliseconds since 1970.
    private(set) var now: Int
    /// When the process under test last ended.
    private var ended: Int?
    private var indexesByID: [String: Int]

    init(_ test: ProcessTestCase) {
        self.test = test
        now = test.start
        indexesByID = [test.id: Self.rootIndex]
        processes = [Process(definition: test.definition, id: test.id)]
    }

    /// The process under test.
    var root: Process { processes[Self.rootIndex] }

    /// Milliseconds until the process ended, or until nothing more could happen.
    var elapsed: Int {
        if root.state.status.isOver, let ended { return ended - test.start }
        return now - test.start
    }

    /// Runs until nothing more can happen, or until there have been more than `limit` transitions or calls.
    mutating func finish(limit: Int) {
        for event in test.events { agenda.add(Agenda.Entry(time: now + event.time, action: .event(event))) }
        start(Self.rootIndex, input: test.input, parent: nil)

        var transitions = 0
        while let entry = agenda.next() {
            guard claim(entry) else { continue }
            transitions += 1
            // Fan-outs that start each other add processes much faster than transitions.
            guard transitions <= limit, calls.count <= limit else {
                let text =
                    "the process did not end within \(limit) transitions or calls; check for endless recursion"
                return problems.append((text, nil))
            }

            now = entry.time
            run(entry.action)
        }
    }

    private mutating func run(_ action: Agenda.Action) {
        switch action {
        case .start(let index, let input, let parent):
            var machine = machine(at: index)
            machine.start(input, parent: parent)
            commit(machine, at: index)
        // The engine also drops rejected requests between processes, such as cancelling one that has just ended.
        case .command(let command, let index): try? apply(command, to: index)
        case .timer(let index): try? apply(.fireTimers, to: index)
        case .event(let event): deliver(event)
        }
    }

    /// Takes an entry for running, and returns whether it still applies. A timer may have been replaced, and a stubbed
    /// subprocess may have been cancelled.
    private mutating func claim(_ entry: Agenda.Entry) -> Bool {
        switch entry.action {
        case .timer(let index): takeTimer(index, at: entry.time)
        case .command(.succeeded(let call, _), let index):
            if case .cancelled = processes[index].subprocesses[call] { false } else { true }
        default: true
        }
    }

    /// Clears the process's timer if it is the one at `time`, and returns whether firing it can change anything.
    private mutating func takeTimer(_ index: Int, at time: Int) -> Bool {
        guard processes[index].timer == time else { return false }
        processes[index].timer = nil

        // A compensation is retried forever, so the run ends once its retries are all that is left.
        let isStuckOnUndo = processes[index].state.status == .stuck && processes[index].isUndoRepeating
        return !(isStuckOnUndo && agenda.inputs == 0)
    }

    /// Applies an event of the test case to the process that it names.
    private mutating func deliver(_ event: ProcessTestCase.Event) {
        let title = "the event at \(ProcessText.duration(event.time))"
        var index = Self.rootIndex
        if let name = event.subprocess {
            let running = processes.dropFirst().firstIndex { $0.definition.name == name && !$0.state.status.isOver }
            guard let running else {
                return problems.append(("\(title) found no running subprocess \(name)", event.line))
            }
            index = running
        }
        do {
            try apply(event.command, to: index)
        } catch {
            problems.append(("\(title) was rejected: \(error)", event.line))
        }
    }

    // MARK: Transitions

    /// Adds a process, and returns its index in `processes`.
    mutating func add(_ process: Process) -> Int {
        indexesByID[process.id] = processes.count
        processes.append(process)
        return processes.count - 1
    }

    mutating func start(_ index: Int, input: CeleryMap, parent: ProcessState.Parent?) {
        agenda.add(Agenda.Entry(time: now, action: .start(index, input, parent: parent)))
    }

    private mutating func apply(_ command: ProcessCommand, to index: Int) throws(ProcessRefusal) {
        var machine = machine(at: index)
        try machine.handle(command)
        commit(machine, at: index)
    }

    private func machine(at index: Int) -> ProcessMachine {
        let process = processes[index]
        return ProcessMachine(process.definition, process.state, id: process.id, project: test.project, now: now)
    }

    /// Stores the result of a transition and carries out its effects, as the engine would.
    private mutating func commit(_ machine: ProcessMachine, at index: Int) {
        processes[index].state = machine.state
        if index == Self.rootIndex, machine.hasEnded { ended = now }
        record(machine, at: index)

        let due = machine.state.due.map { max($0, now) }
        if let due, due != processes[index].timer { agenda.add(Agenda.Entry(time: due, action: .timer(index))) }
        processes[index].timer = due

        // A compensation whose arguments cannot be computed fails at once, in every attempt.
        let undoEvents = machine.events.filter { $0.kind == .undoBegan || $0.kind == .undoFailed }
        if undoEvents.map(\.kind) == [.undoBegan, .undoFailed] { processes[index].isUndoRepeating = true }

        let begun = machine.events.filter { $0.kind == .began }
        var jobs: [Int: Job] = [:]
        for event in begun { jobs[event.call ?? 0] = event.job }
        for effect in machine.effects { perform(effect, by: index, jobs: jobs) }
        guard test.isDryRun else { return }
        for event in begun { completeWait(of: event.step, in: index) }
    }

    /// Adds a transition's calls to `calls`, and its events to the timeline.
    private mutating func record(_ machine: ProcessMachine, at index: Int) {
        var callTexts: [Int: String] = [:]
        for effect in machine.effects {
            guard let (number, call) = Call.made(by: effect, at: now - test.start) else { continue }
            callTexts[number] = call.text
            calls.append(call)
        }

        let path = processes[index].path
        for event in machine.events where ![.pinned, .listed].contains(event.kind) {
            var text = ProcessText.text(event, in: machine.definition, at: now)
            let beginsCall = event.kind == .began || event.kind == .undoBegan
            if beginsCall, let number = event.call, let call = callTexts[number] {
                text += ": \(call)"
            }
            let step = event.job.map { path + $0.description } ?? path
            timeline.append(TimelineEntry(time: now - test.start, step: step, text: text))
        }
    }

    mutating func send(_ command: ProcessCommand, to index: Int, after delay: Int = 0) {
        agenda.add(Agenda.Entry(time: now + delay, action: .command(command, to: index)))
    }

    mutating func send(_ command: ProcessCommand, to parent: ProcessState.Parent) {
        if let index = indexesByID[parent.process] { send(command, to: index) }
    }

    // MARK: The end

    /// What the unfinished processes are waiting for.
    var waiting: [String] {
        let limit = 10
        let lines = processes.filter { !$0.state.status.isOver }.flatMap(\.waits)
        guard lines.count > limit else { return lines }
        return lines.prefix(limit) + ["\(lines.count - limit) more steps are waiting"]
    }
}

extension TestRun.Process {
    /// A sentence for each step that waits for something.
    fileprivate var waits: [String] {
        definition.steps.compactMap { step -> String? in
            let name = path + step.name
            let stepState = state.steps[step.name] ?? StepState()
            let formerJobs = state.formerJobs.values.filter { $0.job.step == step.name }.map(\.state)
            let undoing = (formerJobs + stepState.items).first(where: \.isBeingCompensated)
            switch (undoing ?? stepState.job).status {
            case .running: return ProcessText.awaited(by: step).map { "step \(name) is waiting for \($0)" }
            case .undoing: return "step \(name) is waiting for its compensation to report"
            case .undoResting: return "the compensation of step \(name) keeps failing"
            default: return nil
            }
        }
    }
}
