import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres
import OrderedCollections

/// Carries out what is wanted of many processes in one transaction. It only computes; the engine reads and writes.
struct ProcessBatch {
    private let requests: [String: [ProcessRequest]]
    /// In the order in which rows are locked.
    let ids: [String]
    /// Names of processes that are to be started, and the projects that they are for.
    let names: Set<String>
    let projects: Set<String>
    private var processes: [String: StoredProcess] = [:]
    private var versions: [String: [SemanticVersion]] = [:]
    /// Projects whose processes wait for their turn.
    private var limited: Set<String> = []
    private(set) var now = 0
    let desk: ArtifactDesk

    private(set) var answers: [(ProcessRequest, ProcessRequest.Answer)] = []
    private(set) var messages: [ProcessMessage] = []
    private(set) var alerts: [String] = []
    /// Whether a process of a limited project has begun to wait, or has made room for another.
    private(set) var changesTurns = false

    init(_ requests: [ProcessRequest], _ desk: ArtifactDesk) {
        self.desk = desk
        self.requests = Dictionary(grouping: requests, by: \.process)
        ids = self.requests.keys.sorted()
        let starts = requests.compactMap { if case .start(let start) = $0.wish { start } else { nil } }
        names = Set(starts.map(\.name))
        projects = Set(starts.filter { $0.parent == nil }.compactMap(\.project))
    }

    // MARK: What the database says

    /// What must be asked, in this order.
    var questions: [PostgresStatement] {
        var questions = [Self.time, select]
        if !names.isEmpty { questions.append(DefinitionStore.startable(names)) }
        if !projects.isEmpty {
            let sql = "SELECT project FROM chard.process_limits WHERE project = ANY ($1::text[])"
            questions.append(PostgresStatement(sql, [ArrayText.of(projects)]))
        }
        return questions
    }

    private static let time = PostgresStatement("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint")

    private var select: PostgresStatement {
        PostgresStatement(
            "SELECT \(StoredProcess.columns) FROM chard.processes WHERE id = ANY ($1::uuid[]) ORDER BY id FOR UPDATE",
            [ArrayText.of(ids)]
        )
    }

    /// - Parameter answers: To `questions`.
    mutating func take(_ answers: some Sequence<PostgresRows>) throws {
        var answers = Array(answers)
        now = try answers.removeFirst()[0].int(0)
        for row in answers.removeFirst() {
            let process = try StoredProcess(row)
            processes[process.id] = process
        }
        if !names.isEmpty {
            for row in answers.removeFirst() {
                guard let version = SemanticVersion(try row.text(1)) else { continue }
                versions[try row.text(0), default: []].append(version)
            }
        }
        if !projects.isEmpty { limited = Set(try answers.removeFirst().map { try $0.text(0) }) }
    }

    /// Those whose stored state is older than their last event.
    var behind: [StoredProcess] { processes.values.filter { $0.events > $0.snapshot } }

    mutating func replay(_ process: String, _ events: [(event: ProcessEvent, time: Int)]) {
        for (event, time) in events { processes[process]?.state.apply(event, at: time) }
    }

    /// The definitions that are needed.
    var definitions: Set<DefinitionStore.Key> {
        var keys = Set(processes.values.map { DefinitionStore.Key(name: $0.name, version: $0.version) })
        for case .start(let start) in requests.values.joined().map(\.wish) {
            if let version = version(for: start) {
                keys.insert(DefinitionStore.Key(name: start.name, version: version))
            }
        }
        return keys
    }

    /// The latest that will do; a pre-release only when it is asked for.
    private func version(for start: ProcessStart) -> SemanticVersion? {
        versions[start.name]?.filter { (start.version ?? .any).contains($0) }.max()
    }

    // MARK: Carrying out

    mutating func carryOut(_ definitions: DefinitionStore) -> ProcessChanges {
        var changes = ProcessChanges(now: now)
        for id in ids {
            var (process, rest) = (processes[id], requests[id] ?? [])
            if process == nil {
                guard let place = rest.firstIndex(where: { if case .start = $0.wish { true } else { false } }) else {
                    for request in rest { answers.append((request, .failure(ProcessMissing(id: id)))) }
                    continue
                }
                do {
                    process = try begin(rest[place])
                } catch {
                    refuse(rest.remove(at: place), error)
                    for request in rest { answers.append((request, .failure(ProcessMissing(id: id)))) }
                    continue
                }
            }
            guard var process else { continue }
            guard let definition = definitions[process.name, process.version] else {
                let error = ProcessRefusal("the definition of \(process.name) \(process.version) is not there any more")
                for request in rest { answers.append((request, .failure(error))) }
                continue
            }
            carryOut(rest, &process, definition, &changes)
        }
        return changes
    }

    private mutating func carryOut(
        _ requests: [ProcessRequest],
        _ process: inout StoredProcess,
        _ definition: ProcessDefinition,
        _ changes: inout ProcessChanges
    ) {
        let before = process.state
        var machine = ProcessMachine(
            definition,
            before,
            id: process.id,
            project: process.project,
            now: now,
            shelf: desk
        )
        var accepted: [ProcessRequest] = []
        for request in requests {
            do {
                switch request.wish {
                case .start(let start):
                    // One that is there already was started by the same message.
                    guard process.isNew, machine.events.isEmpty else { break }
                    let waits = start.parent == nil && start.project.map(limited.contains) == true
                    machine.start(try definition.checked(start.input), parent: start.parent, isQueued: waits)
                case .command(let command): try machine.handle(command)
                }
                accepted.append(request)
            } catch {
                refuse(request, error)
            }
        }
        process.state = machine.state
        for request in accepted { answers.append((request, .success(machine.state.status))) }
        guard !machine.events.isEmpty else { return }
        changes.add(&process, machine.events, input: machine.input.mapValue ?? [:])
        let kept = Set(machine.events.compactMap(\.artifact))
        if !kept.isEmpty {
            for artifact in kept.subtracting(before.artifacts) { changes.use(artifact, by: process.id) }
        }
        changes.add(process.id, definition, from: before, to: machine.state)
        if let project = process.project, machine.events.contains(where: { $0.kind == .admitted }) {
            changes.countOne(of: project)
        }
        if process.project != nil, machine.state.status == .queued || machine.state.status.isOver {
            changesTurns = true
        }
        note(machine.effects, process)
        if process.replies, !before.status.isOver, machine.state.status.isOver {
            messages.append(ProcessMessage(process.id, .end(Self.end(of: machine))))
        }
    }

    private func begin(_ request: ProcessRequest) throws -> StoredProcess {
        guard case .start(let start) = request.wish else { throw ProcessMissing(id: request.process) }
        guard let version = version(for: start) else {
            let known = versions[start.name]?.sorted().suffix(10).map(\.description).joined(separator: ", ")
            throw ProcessRefusal(
                known.map { "no version of \(start.name) fits \((start.version ?? .any).text); there are \($0)" }
                    ?? "there is no process \(start.name); `chard process publish` makes one"
            )
        }
        var process = StoredProcess(id: request.process, name: start.name, version: version)
        (process.project, process.replies) = (start.project, start.replies && start.parent == nil)
        return process
    }

    private mutating func refuse(_ request: ProcessRequest, _ error: any Error) {
        answers.append((request, .failure(error)))
        // Whoever waits for a part of itself learns that there will be none.
        if case .start(let start) = request.wish, let parent = start.parent {
            messages.append(.broken(request.process, parent, "\(error)", id: request.process))
        }
    }

    // MARK: What follows

    private mutating func note(_ effects: [ProcessEffect], _ process: StoredProcess) {
        let id = process.id
        for (place, effect) in effects.enumerated() {
            let name = ProcessID.of(task: "\(id).\(process.events).\(place)")
            func child(_ call: Int) -> CeleryValue { .string(ProcessID.of(call: call, by: id)) }
            switch effect {
            case .task(let order): messages.append(ProcessMessage(id, order))
            case .start(let call, let part, let range, let input):
                let args: [CeleryValue] = [
                    .string(part), .map(input), .string(range.text), process.project.map(CeleryValue.string) ?? .null,
                    [.string(id), .int(call)],
                ]
                messages.append(ProcessMessage(id, tell: ProcessBegin.name, args, id: ProcessID.of(call: call, by: id)))
            case .cancel(let call):
                messages.append(ProcessMessage(id, tell: ProcessCancel.name, [child(call)], id: name))
            case .undo(let begun, let call):
                messages.append(ProcessMessage(id, tell: ProcessUndo.name, [child(begun), .int(call)], id: name))
            case .report(let parent, let value):
                messages.append(
                    ProcessMessage(
                        id,
                        tell: ProcessDone.name,
                        [value, .string(parent.process), .int(parent.call)],
                        id: name
                    )
                )
            case .reportFailure(let parent, let text): messages.append(.broken(id, parent, text, id: name))
            case .alert(let text): alerts.append("\(process.name) \(process.version) \(id) needs somebody: \(text)")
            }
        }
    }

    /// What a client gets that waits for the process as for a task.
    private static func end(of machine: ProcessMachine) -> Result<CeleryValue, ExceptionRecord> {
        let state = machine.state
        if state.status == .completed { return .success(machine.output) }
        let reason = CeleryValue.string(state.reason ?? state.status.rawValue)
        return .failure(ExceptionRecord(module: "chard", type: "ProcessFailed", message: [reason]))
    }
}

extension ProcessMessage {
    fileprivate static func broken(
        _ process: String,
        _ parent: ProcessState.Parent,
        _ text: String,
        id: String
    ) -> ProcessMessage {
        ProcessMessage(
            process,
            tell: ProcessBroken.name,
            [.string(parent.process), .int(parent.call), .string(text)],
            id: id
        )
    }
}

/// There is no process of that id, or not yet.
package struct ProcessMissing: Error, Sendable, Hashable, CustomStringConvertible {
    package var id: String

    package init(id: String) { self.id = id }

    package var description: String { "there is no process \(id)" }
}
