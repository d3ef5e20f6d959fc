import ChardEngine
import ChardTestClock
import Synchronization

/// The code of every simulated task, in Swift or in Python. It records its runs in the ledger.
final class SimulatedCode: Sendable {
    enum End {
        case value(Int)
        case failure(ExceptionRecord)
        case retry(after: Duration)
        case replace(Scenario.Call)
        case requeue
        case crash
    }

    /// Set when its worker is gone.
    let isOver = Atomic(false)
    private let worker: Int
    private let world: World

    init(worker: Int, _ world: World) {
        self.worker = worker
        self.world = world
    }

    /// - Throws: `CancellationError` if it was told to stop, after its cleanup.
    func run(_ call: Scenario.Call, attempt: Int) async throws -> End {
        guard !isOver.load(ordering: .relaxed) else { return .value(-1) }
        let ledger = world.ledger
        let clock = world.clock
        let (index, earlier) = ledger.update { state in
            state.runs.append(.init(call: call, attempt: attempt, worker: worker, start: clock.elapsed))
            state.problems += Invariants(world.scenario, state).ofStart()
            return (state.runs.count - 1, state.runs.count { $0.call.number == call.number } - 1)
        }
        defer { ledger.update { $0.runs[index].end = $0.runs[index].end ?? clock.elapsed } }
        do {
            if call.work > 0 { try await clock.sleep(for: .milliseconds(call.work)) }
        } catch {
            if call.cleanup > 0 { await clock.spawn { try? await clock.sleep(for: .milliseconds(call.cleanup)) }.value }
            throw error
        }
        if earlier < call.requeues { return .requeue }
        if earlier < call.requeues + call.crashes { return .crash }
        if attempt < call.retries { return .retry(after: .milliseconds(call.number % 2 * 2500)) }
        ledger.update { $0.runs[index].isComplete = $0.runs[index].end == nil }
        if let number = call.replacement { return .replace(world.scenario.calls[number]) }
        guard call.fails else { return .value(call.number) }
        return .failure(ExceptionRecord(module: "builtins", type: "ValueError", message: [.int(call.number)]))
    }
}
