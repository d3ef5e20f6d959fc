import CeleryProtocol
import Foundation
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Random processes with random faults, held against a ledger of what is in effect.
struct RandomProcessTests {
    /// `CHARD_TEST_PROCESSES` makes more of them, `CHARD_TEST_SEED` others.
    private static let count = Int(ProcessInfo.processInfo.environment["CHARD_TEST_PROCESSES"] ?? "") ?? 1500
    private static let seed = UInt64(ProcessInfo.processInfo.environment["CHARD_TEST_SEED"] ?? "") ?? 4711

    @Test func nothingIsDoneTwiceAndNoUndoingForgotten() throws {
        var ends: [ProcessState.Status: Int] = [:]
        for number in 0..<Self.count {
            var world = try RandomWorld(seed: Self.seed &+ UInt64(number))
            try world.run()
            ends[world.process.state.status, default: 0] += 1
            let complaint = world.complaint
            #expect(complaint == nil, "seed \(Self.seed &+ UInt64(number)): \(complaint ?? "")")
            if complaint != nil {
                for (event, time) in world.process.events {
                    print(time, String(decoding: JSONWriter.bytes(event.json), as: UTF8.self))
                }
                return
            }
        }
        #expect(ends.keys.filter(\.isOver).count == 3, "all ways to end were gone: \(ends)")
    }
}

/// Runs one process: its tasks fail, their reports get lost or come twice, and people interfere.
private struct RandomWorld {
    var random: SeededNumbers
    var process: TrialProcess
    /// What is in effect now, by step and item: what tasks did, and undoings took back.
    var effects: Set<Job> = []
    /// Answers that are on their way; some come twice.
    var reports: [ProcessCommand] = []
    var hasCancelled = false

    init(seed: UInt64) throws {
        random = SeededNumbers(seed: seed)
        process = try TrialProcess(Self.definition(&random))
    }

    private static func definition(_ random: inout SeededNumbers) throws -> ProcessDefinition {
        var steps: [StepDefinition] = []
        for number in 0..<Int.random(in: 1...8, using: &random) {
            let task = TaskDefinition("do")
            let work: StepDefinition.Work =
                switch Int.random(in: 0..<10, using: &random) {
                case 0:
                    .map(
                        task,
                        over: .constant(.array(Array(repeating: 1, count: Int.random(in: 0...4, using: &random)))),
                        atOnce: 2
                    )
                case 1: .pause(Int.random(in: 1...5000, using: &random))
                case 2: .approval(role: nil)
                default: .task(task)
                }
            var step = StepDefinition("s\(number)", work)
            for earlier in 0..<number where Int.random(in: 0..<3, using: &random) == 0 {
                step.after.append("s\(earlier)")
            }
            step.isOptional = Int.random(in: 0..<6, using: &random) == 0
            step.retries = Int.random(in: 0...2, using: &random)
            step.within = 100_000
            if Int.random(in: 0..<8, using: &random) == 0 { step.condition = try Condition("false") }
            switch work {
            case .task, .map: step.undo = TaskDefinition("undo", args: .constant([]))
            default: break
            }
            steps.append(step)
        }
        var definition = ProcessDefinition("random", SemanticVersion(1, 0, 0), steps: steps)
        definition.onFailure = Int.random(in: 0..<5, using: &random) == 0 ? .wait : .undo
        #expect(DefinitionCheck.findings(definition).isEmpty)
        return definition
    }

    mutating func run() throws {
        for _ in 0..<2000 where !process.state.status.isOver { try turn() }
    }

    private mutating func turn() throws {
        if let call = process.calls.keys.randomElement(using: &random), Bool.random(using: &random) {
            carryOut(call)
        } else if let place = reports.indices.randomElement(using: &random) {
            let report = Int.random(in: 0..<10, using: &random) == 0 ? reports[place] : reports.remove(at: place)
            try process.handle(report)
        } else {
            try interfere()
        }
    }

    /// A worker runs a task. It may fail before or after its effect, and its report may be lost.
    private mutating func carryOut(_ call: Int) {
        guard case .task(let order) = process.calls.removeValue(forKey: call) else { return }
        // The broker drops what nobody waits for any more.
        guard process.events.last(where: { $0.event.call == call })?.event.until ?? .max > process.now else { return }
        let fate = Int.random(in: 0..<20, using: &random)
        // A task that fails has no effect; one whose report is lost may have.
        if fate > 3 || fate == 0 && Bool.random(using: &random) {
            if order.isUndo { effects.remove(order.job) } else { effects.insert(order.job) }
        }
        switch fate {
        case 0: break
        case 1...3: reports.append(.failed(call: call, "no"))
        default: reports.append(.succeeded(call: call, 1))
        }
    }

    private mutating func interfere() throws {
        let open = process.definition.steps.first {
            process.state.steps[$0.name]?.job.status == .running && $0.work == .approval(role: nil)
        }
        if let open, process.state.status == .running {
            let isFine = Int.random(in: 0..<6, using: &random) > 0
            return try process.handle(
                isFine
                    ? .approve(step: open.name, by: "ann", comment: nil)
                    : .reject(step: open.name, by: "ann", comment: nil)
            )
        }
        if process.state.status == .stuck, process.state.outcome == nil {
            let isOver = Bool.random(using: &random)
            return try process.handle(
                isOver ? .cancel(by: "ann", reason: nil) : .retry(step: nil, input: nil, by: "ann")
            )
        }
        if !hasCancelled, process.state.outcome == nil, Int.random(in: 0..<40, using: &random) == 0 {
            hasCancelled = true
            return try process.handle(.cancel(by: "ann", reason: nil))
        }
        process.now = max(process.now + 1, process.state.due ?? 0)
        try process.handle(.look)
    }

    /// What is wrong at the end.
    var complaint: String? {
        let state = process.state
        guard state.status.isOver else { return "it never ends: \(state.status), \(process.events.suffix(5))" }
        guard process.isRebuilt else { return "the events tell another state" }
        if state.status != .completed {
            return effects.isEmpty ? nil : "\(state.status), and still in effect: \(effects)"
        }
        var expected: Set<Job> = []
        for (name, step) in state.steps {
            if step.items.isEmpty, step.job.status == .done, process.definition[name]?.undo != nil, step.job.call > 0 {
                expected.insert(Job(name))
            }
            for (index, item) in step.items.enumerated() where item.status == .done {
                expected.insert(Job(name, item: index))
            }
        }
        return expected.isSubset(of: effects) ? nil : "completed, but not in effect: \(expected.subtracting(effects))"
    }
}
