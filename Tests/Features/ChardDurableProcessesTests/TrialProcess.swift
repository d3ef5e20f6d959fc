import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// A process in memory, whose calls the test answers.
struct TrialProcess {
    var definition: ProcessDefinition
    var state = ProcessState()
    var now = 1_000_000
    var events: [(event: ProcessEvent, time: Int)] = []
    /// Calls that were made and not answered yet.
    var calls: OrderedDictionary<Int, ProcessEffect> = [:]
    var others: [ProcessEffect] = []
    /// The same process with all values as artifacts. It must behave identically.
    private var twin = ProcessState()
    private let storage = MemoryArtifacts()

    init(
        _ steps: String,
        head: String = "input: {n: int?}",
        input: CeleryMap = [:],
        parent: ProcessState.Parent? = nil,
        isQueued: Bool = false
    ) throws {
        definition = try Self.definition(steps, head: head)
        let input = try definition.checked(input)
        try change { $0.start(input, parent: parent, isQueued: isQueued) }
    }

    init(_ definition: ProcessDefinition) throws {
        self.definition = definition
        try change { $0.start([:]) }
    }

    static func definition(
        _ steps: String,
        head: String = "input: {n: int?}",
        version: String = "1.0.0"
    ) throws -> ProcessDefinition {
        let lines = steps.split(separator: "\n").map { "  \($0)" }.joined(separator: "\n")
        return try DefinitionFile.read("process: p\nversion: \(version)\n\(head)\nsteps:\n\(lines)\n", file: "p.yaml")
    }

    mutating func change(_ body: (inout ProcessMachine) throws -> Void) throws {
        var machine = ProcessMachine(definition, state, id: "p-1", now: now)
        try body(&machine)
        var other = ProcessMachine(definition, twin, id: "p-1", now: now, storage: storage)
        try body(&other)
        #expect(other.effects.map(\.withoutArtifacts) == machine.effects && other.output == machine.state.output)
        twin = other.state
        state = machine.state
        definition = machine.definition
        events += machine.events.map { ($0, now) }
        for effect in machine.effects {
            switch effect {
            case .task(let order): calls[order.call] = effect
            case .start(let call, _, _, _), .undo(_, let call): calls[call] = effect
            default: others.append(effect)
            }
        }
    }

    mutating func handle(_ command: ProcessCommand) throws { try change { try $0.handle(command) } }

    /// The tasks that wait for an answer, as `shop.charge(7)`.
    var waiting: [String] {
        calls.values.map { effect in
            guard case .task(let order) = effect else { return "\(effect)" }
            return order.task + "("
                + order.args.map { String(decoding: JSONWriter.bytes($0), as: UTF8.self) }.joined(separator: ", ") + ")"
        }
    }

    /// Answers the first call of that task.
    mutating func answer(
        _ task: String,
        _ value: CeleryValue = .null,
        error: String? = nil,
        type: ErrorType? = nil
    ) throws {
        let call = try take(task)
        try handle(error.map { .failed(call: call, $0, type: type) } ?? .succeeded(call: call, value))
    }

    mutating func wait(seconds: Int) throws {
        now += seconds * 1000
        try handle(.fireTimers)
    }

    func status(of step: String) -> JobState.Status { state[Job(step)].status }

    /// A worker takes the first call of that task, and does not report yet.
    mutating func take(_ task: String) throws -> Int {
        let call = try #require(
            calls.first { if case .task(let order) = $1 { order.task == task } else { false } }?.key,
            "\(waiting)"
        )
        calls[call] = nil
        return call
    }

    /// Whether replaying the events and reading the snapshot give the same state.
    var isRebuilt: Bool {
        let stored = events.compactMap { event, time in ProcessEvent(json: event.json).map { (event: $0, time: time) } }
        return ProcessState(replaying: stored) == state && ProcessState(json: state.json) == state
            && ProcessState(json: twin.json) == twin
    }
}

extension ProcessEffect {
    fileprivate var withoutArtifacts: ProcessEffect {
        guard case .task(var order) = self else { return self }
        order.artifacts = [:]
        return .task(order)
    }
}

/// Stores every value as an artifact.
private final class MemoryArtifacts: ArtifactStorage {
    private var values: [CeleryValue] = []

    func keep(_ value: CeleryValue, among count: Int) -> String? {
        values.append(value)
        return "\(values.count - 1)"
    }

    func value(_ id: String) -> CeleryValue { values[Int(id) ?? 0] }
}
