import CeleryProtocol
import OrderedCollections

/// Drives `ProcessMachine` for one test case, in place of the engine, the workers and the clock.
struct TestRun {
    struct Process {
        var definition: ProcessDefinition
        var id: String
        /// The steps that lead to it, for example `ship/`. Empty for the process under test.
        var path = ""
        var state = ProcessState()
        /// The time of its entry in the agenda.
        var timer: Int?
        /// By the call that started them.
        var subprocesses: [Int: Subprocess] = [:]
        /// Whether its latest compensation got the last reply of a stub, which every retry will get too.
        var isUndoRepeating = false
    }

    enum Subprocess {
        /// Its place in `processes`.
        case real(Int)
        case stubbed(Job)
        /// It was stubbed, and its stub's reply no longer counts.
        case cancelled
    }

    /// A task that was sent, or a subprocess that was started.
    struct Call {
        var target: String
        var fields: CeleryMap
        var text: String
    }

    struct Moment: Sendable {
        /// Milliseconds after the start.
        var time: Int
        var step: String
        var text: String
    }

    let test: ProcessTestCase
    var processes: [Process]
    var agenda = Agenda()
    var calls: [Call] = []
    var timeline: [Moment] = []
    /// Why the case fails, whatever it expects.
    var problems: [(text: String, line: Int?)] = []
    /// The number of replies taken from each stub.
    var uses: [String: Int] = [:]
    private(set) var now: Int
    private var ended: Int?
    private var places: [String: Int]

    init(_ test: ProcessTestCase) {
        self.test = test
        now = test.start
        places = [test.id: 0]
        processes = [Process(definition: test.definition, id: test.id)]
    }

    var root: Process { processes[0] }

    /// Milliseconds until the process ended, or until nothing more could happen.
    var elapsed: Int { (root.state.status.isOver ? ended ?? now : now) - test.start }

    mutating func finish(limit: Int) {
        for event in test.events { agenda.add(Agenda.Entry(time: now + event.time, action: .event(event))) }
        start(0, test.input, parent: nil)
        var transitions = 0
        while let entry = agenda.next() {
            guard isCurrent(entry) else { continue }
            transitions += 1
            // Fan-outs that start each other add processes much faster than transitions.
            guard transitions <= limit, calls.count <= limit else {
                let text =
                    "the process did not end within \(limit) transitions or calls; check for endless recursion"
                return problems.append((text, nil))
            }
            now = entry.time
            switch entry.action {
            case .start(let place, let input, let parent):
                var machine = machine(place)
                machine.start(input, parent: parent)
                commit(machine, place)
            // The engine also drops rejected requests between processes, such as cancelling one that has just ended.
            case .command(let command, let place): try? apply(command, to: place)
            case .timer(let place): try? apply(.look, to: place)
            case .event(let event): deliver(event)
            }
        }
    }

    private mutating func isCurrent(_ entry: Agenda.Entry) -> Bool {
        switch entry.action {
        case .timer(let place): takeTimer(place, at: entry.time)
        case .command(.succeeded(let call, _), let place):
            if case .cancelled = processes[place].subprocesses[call] { false } else { true }
        default: true
        }
    }

    /// Whether the timer is current and can change anything.
    private mutating func takeTimer(_ place: Int, at time: Int) -> Bool {
        guard processes[place].timer == time else { return false }
        processes[place].timer = nil
        // A compensation is retried forever.
        return !(processes[place].state.status == .stuck && processes[place].isUndoRepeating && agenda.inputs == 0)
    }

    private mutating func deliver(_ event: ProcessTestCase.Event) {
        let title = "the event at \(ProcessText.duration(event.time))"
        var place = 0
        if let name = event.subprocess {
            let found = processes.dropFirst().firstIndex { $0.definition.name == name && !$0.state.status.isOver }
            guard let found else {
                return problems.append(("\(title) found no running subprocess \(name)", event.line))
            }
            place = found
        }
        do {
            try apply(event.command, to: place)
        } catch {
            problems.append(("\(title) was rejected: \(error)", event.line))
        }
    }

    // MARK: Transitions

    /// - Returns: Its place in `processes`.
    mutating func add(_ process: Process) -> Int {
        places[process.id] = processes.count
        processes.append(process)
        return processes.count - 1
    }

    mutating func start(_ place: Int, _ input: CeleryMap, parent: ProcessState.Parent?) {
        agenda.add(Agenda.Entry(time: now, action: .start(place, input, parent: parent)))
    }

    private mutating func apply(_ command: ProcessCommand, to place: Int) throws(ProcessRefusal) {
        var machine = machine(place)
        try machine.handle(command)
        commit(machine, place)
    }

    private func machine(_ place: Int) -> ProcessMachine {
        let process = processes[place]
        return ProcessMachine(process.definition, process.state, id: process.id, project: test.project, now: now)
    }

    private mutating func commit(_ machine: ProcessMachine, _ place: Int) {
        processes[place].state = machine.state
        if place == 0, machine.hasEnded { ended = now }
        record(machine, place)
        let due = machine.state.due.map { max($0, now) }
        if let due, due != processes[place].timer { agenda.add(Agenda.Entry(time: due, action: .timer(place))) }
        processes[place].timer = due
        // A compensation whose arguments cannot be computed fails at once, in every attempt.
        let undoings = machine.events.filter { $0.kind == .undoBegan || $0.kind == .undoFailed }
        if undoings.map(\.kind) == [.undoBegan, .undoFailed] { processes[place].isUndoRepeating = true }
        let begun = machine.events.filter { $0.kind == .began }
        var jobs: [Int: Job] = [:]
        for event in begun { jobs[event.call ?? 0] = event.job }
        for effect in machine.effects { cause(effect, by: place, jobs: jobs) }
        guard test.isDryRun else { return }
        for event in begun { answer(event.step, place) }
    }

    private mutating func record(_ machine: ProcessMachine, _ place: Int) {
        var details: [Int: String] = [:]
        for effect in machine.effects {
            guard let (number, call) = Call.of(effect, at: now - test.start) else { continue }
            details[number] = call.text
            calls.append(call)
        }
        let path = processes[place].path
        for event in machine.events where ![.pinned, .listed].contains(event.kind) {
            var text = ProcessText.text(event, in: machine.definition, at: now)
            if event.kind == .began || event.kind == .undoBegan, let call = event.call.flatMap({ details[$0] }) {
                text += ": \(call)"
            }
            let step = event.job.map { path + $0.description } ?? path
            timeline.append(Moment(time: now - test.start, step: step, text: text))
        }
    }

    mutating func send(_ command: ProcessCommand, to place: Int, after delay: Int = 0) {
        agenda.add(Agenda.Entry(time: now + delay, action: .command(command, to: place)))
    }

    mutating func send(_ command: ProcessCommand, to parent: ProcessState.Parent) {
        if let place = places[parent.process] { send(command, to: place) }
    }

    // MARK: The end

    /// What the unfinished processes are waiting for.
    var waiting: [String] {
        let all = processes.filter { !$0.state.status.isOver }.flatMap { process in
            process.definition.steps.compactMap { step -> String? in
                let name = process.path + step.name
                let known = process.state.steps[step.name] ?? StepState()
                let formers = process.state.formers.values.filter { $0.job.step == step.name }.map(\.state)
                let undoing = (formers + known.items).first { $0.status == .undoing || $0.status == .undoResting }
                switch (undoing ?? known.job).status {
                case .running: return ProcessText.awaited(by: step).map { "step \(name) is waiting for \($0)" }
                case .undoing: return "step \(name) is waiting for its compensation to report"
                case .undoResting: return "the compensation of step \(name) keeps failing"
                default: return nil
                }
            }
        }
        return all.count > 10 ? all.prefix(10) + ["\(all.count - 10) more steps are waiting"] : all
    }
}

extension TestRun.Call {
    /// nil for an effect that calls nothing.
    fileprivate static func of(_ effect: ProcessEffect, at time: Int) -> (number: Int, call: Self)? {
        let at = CeleryValue.string(ProcessText.duration(time))
        switch effect {
        case .task(let order):
            let fields: CeleryMap = [
                "args": .array(order.args), "kwargs": .map(order.kwargs),
                "queue": order.queue.map(CeleryValue.string) ?? .null, "at": at,
            ]
            return (order.call, Self(order.task, fields, order.args, order.kwargs))
        case .start(let call, let name, _, let input):
            return (call, Self(name, ["input": .map(input), "at": at], [], input))
        default: return nil
        }
    }

    private init(_ target: String, _ fields: CeleryMap, _ args: [CeleryValue], _ kwargs: CeleryMap) {
        let arguments = args.map(ProcessText.json) + kwargs.map { "\($0)=\(ProcessText.json($1))" }
        self.init(target: target, fields: fields, text: "\(target)(\(arguments.joined(separator: ", ")))")
    }
}
