import ChardEngine
import Synchronization

/// What has really happened in a history. Times are milliseconds.
final class Ledger: Sendable {
    struct Run: Sendable {
        var call: Scenario.Call
        var attempt: Int
        var worker: Int
        var start: Double
        /// When its body returned or its worker crashed.
        var end: Double?
        /// When the worker had settled it, or crashed.
        var settled: Double?
        var context: TaskContext?

        var isActive: Bool { end == nil && context?.isCancelled == false }
    }

    struct Submission: Sendable {
        var time: Double
        /// Under which its caller waits for the result.
        var id: String
        var single: Scenario.Single?
        /// The other tasks of its workflow.
        var workflow: [Int] = []
    }

    struct State: Sendable {
        var runs: [Run] = []
        var submissions: [Int: Submission] = [:]
        var revoked: Set<Int> = []
        /// Tasks that a crashed worker had acknowledged early.
        var lost: Set<Int> = []
        var purges: [(end: Double, isComplete: Bool)] = []
        var problems: [String] = []
    }

    private let state = Mutex(State())

    func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value { state.withLock { change(&$0) } }

    var current: State { update { $0 } }
}
