import CeleryProtocol
import OrderedCollections

@testable import ChardDurableProcesses

/// Runs a random process and its subprocesses. Tasks fail, die or outlive their timeout, messages arrive late, out of
/// order and twice, and operators interfere.
struct RandomWorld {
    struct Process {
        let definition: ProcessDefinition
        var state = ProcessState()
        var events: [(event: ProcessEvent, time: Int)] = []
    }

    private enum Message {
        case start(String, CeleryMap, ProcessState.Parent?)
        case command(String, ProcessCommand)
        /// `expires` is nil once a worker has begun it.
        case task(String, StepTask, expires: Int?)
    }

    static let root = "root"

    var random: SeededNumbers
    private let definitions: (root: ProcessDefinition, child: ProcessDefinition)
    private var now = 1_000_000
    /// Each with the time at which it can arrive.
    private var messages: [(message: Message, time: Int)] = []
    private var early: [String: [ProcessCommand]] = [:]
    private(set) var processes: OrderedDictionary<String, Process> = [:]
    private(set) var ledger: Set<String> = []
    private(set) var log: [String] = []
    private let isLogged: Bool
    /// A process whose timer stayed in the past, so that workers would poll it without end.
    private(set) var spinning: String?
    /// How many different signals of each name were sent.
    private(set) var signals: [String: Int] = [:]
    /// The remaining number of unprompted operator actions.
    var whims = 3

    init(seed: UInt64, isLogged: Bool = false) throws {
        self.isLogged = isLogged
        random = SeededNumbers(seed: seed)
        definitions = (
            try RandomDefinition.make("root", isRoot: true, &random),
            try RandomDefinition.make("child", isRoot: false, &random)
        )
        send(.start(Self.root, ["n": 1], nil))
        for step in definitions.root.steps where step.kind == "signal" { signal(step.name) }
    }

    mutating func run() {
        for _ in 0..<5000 where spinning == nil {
            if whims > 0, random.one(in: 25) { interfere() }
            let ready = messages.indices.filter { messages[$0].time <= now }
            if let place = ready.randomElement(using: &random) {
                deliver(messages.remove(at: place).message)
            } else if !attend() {
                let times = messages.map(\.time) + processes.values.compactMap(\.state.due)
                guard let next = times.min() else { return }
                now = max(now + 1, next)
                for (id, process) in processes where process.state.due ?? .max <= now {
                    perform(.fireTimers, on: id)
                    if processes[id]?.state.due ?? .max <= now { spinning = id }
                }
            }
        }
    }

    mutating func signal(_ name: String) {
        signals[name, default: 0] += 1
        send(.command(Self.root, .signal(name, .null, id: "\(name) \(signals[name] ?? 0)")))
    }

    /// Whether a signal of that name is still in flight.
    func isSending(_ name: String) -> Bool {
        messages.contains { if case .command(_, .signal(name, _, _)) = $0.message { true } else { false } }
    }

    // MARK: Messages

    private mutating func send(_ message: Message) {
        for _ in 0..<(random.one(in: 8) ? 2 : 1) { messages.append((message, now + delay())) }
    }

    private mutating func delay() -> Int { random.one(in: 8) ? Int.random(in: 1...400_000, using: &random) : 0 }

    private mutating func deliver(_ message: Message) {
        switch message {
        case .start(let id, let input, let parent):
            guard processes[id] == nil else { return }
            processes[id] = Process(definition: parent == nil ? definitions.root : definitions.child)
            // As in the engine, requests that were kept for the start come before the first step.
            let kept = early.removeValue(forKey: id) ?? []
            change(id) { $0.start(input, parent: parent, isQueued: !kept.isEmpty) }
            for command in kept + [.admit] { perform(command, on: id) }
        case .command(let id, let command):
            if processes[id] == nil { early[id, default: []].append(command) } else { perform(command, on: id) }
        case .task(let id, let order, let expires):
            guard expires ?? .max > now else { return }
            if !order.isUndo, expires != nil, random.one(in: 8) {
                return messages.append(
                    (.task(id, order, expires: nil), now + Int.random(in: 1...400_000, using: &random))
                )
            }
            execute(order, of: id, isSlow: expires == nil)
        }
    }

    private mutating func execute(_ order: StepTask, of id: String, isSlow: Bool) {
        let fate = Int.random(in: 0..<20, using: &random)
        guard fate > 2 else { return send(.command(id, .failed(call: order.call, "no"))) }
        let key = order.args.first?.stringValue ?? ""
        // Nothing could reveal an effect that is neither reported nor idempotent, or that comes after its compensation.
        let isSilent = fate <= 4 && !isSlow
        var result = key
        switch order.task {
        case "set": ledger.insert(key)
        case "unset": ledger.remove(key)
        case "add" where !isSilent:
            result = "\(key) #\(order.call)"
            ledger.insert(result)
        case "remove": if let receipt = order.args[1].stringValue, receipt.hasPrefix(key) { ledger.remove(receipt) }
        default: break
        }
        if isLogged {
            log.append("\(now) \(id) runs \(order.call): \(order.task) \(key) \(isSilent ? "silently" : "")")
        }
        if !isSilent { return send(.command(id, .succeeded(call: order.call, .string(result)))) }
        if fate == 3 { send(.command(id, .failed(call: order.call, "worker lost", inDoubt: true))) }
    }

    // MARK: Transitions

    /// - Returns: Whether it was accepted.
    @discardableResult
    mutating func perform(_ command: ProcessCommand, on id: String) -> Bool {
        var isAccepted = true
        change(id) { machine in
            do { try machine.handle(command) } catch { isAccepted = false }
            precondition(isAccepted || machine.events.isEmpty && machine.effects.isEmpty, "\(command)")
        }
        return isAccepted
    }

    private mutating func change(_ id: String, _ body: (inout ProcessMachine) -> Void) {
        guard let process = processes[id] else { return }
        var machine = ProcessMachine(process.definition, process.state, id: id, now: now)
        body(&machine)
        processes[id]?.state = machine.state
        processes[id]?.events += machine.events.map { ($0, now) }
        for event in machine.events where isLogged {
            log.append("\(now) \(id) \(String(decoding: JSONWriter.bytes(event.json), as: UTF8.self))")
        }
        for effect in machine.effects { cause(effect, by: id) }
    }

    private mutating func cause(_ effect: ProcessEffect, by id: String) {
        switch effect {
        case .task(let order):
            messages.append((.task(id, order, expires: order.within.map { now + $0 } ?? .max), now + delay()))
        case .revoke(let call):
            // A task that has started continues.
            messages.removeAll {
                if case .task(id, let order, _?) = $0.message { order.call == call } else { false }
            }
        case .start(let call, _, _, let input):
            if random.one(in: 10) { return send(.command(id, .failed(call: call, "there is no such process"))) }
            send(.start("\(id)/\(call)", input, .init(process: id, call: call)))
        case .cancel(let call): send(.command("\(id)/\(call)", .cancel(by: nil, reason: nil)))
        case .undo(let child, let call): send(.command("\(id)/\(child)", .undo(call: call)))
        case .report(let parent, _): send(.command(parent.process, .succeeded(call: parent.call, .string(id))))
        case .reportFailure(let parent, let error, let type):
            send(.command(parent.process, .failed(call: parent.call, error, type: type)))
        case .alert: break
        }
    }
}
