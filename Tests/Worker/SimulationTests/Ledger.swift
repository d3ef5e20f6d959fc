import CeleryProtocol
import ChardEngine
import OrderedCollections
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
        /// Whether it got as far as its result, its failure or its replacement.
        var isComplete = false

        var isActive: Bool { end == nil }
    }

    struct Submission: Sendable {
        var time: Double
        /// Under which its caller waits for the result.
        var id: String
        var single: Scenario.Single?
        /// The other tasks of its workflow.
        var workflow: [Int] = []
    }

    struct Attempt: Hashable {
        let id: String
        let retries: Int
    }

    struct State: Sendable {
        var runs: [Run] = []
        var submissions: [Int: Submission] = [:]
        /// How often each task was sent.
        var sends: [Int: Int] = [:]
        /// When a worker stored the success of the task with this ID.
        var stored: [String: Double] = [:]
        var revoked: Set<Int> = []
        var purges: [(end: Double, isComplete: Bool)] = []
        /// The attempts of Swift tasks that have asked for a retry, with their deliveries.
        var retrying: [Attempt: (worker: Int, tag: UInt64)] = [:]
        /// How often workers have published each attempt.
        var published: [Attempt: Int] = [:]
        var problems: [String] = []
    }

    private let state = Mutex(State())

    func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value { state.withLock { change(&$0) } }

    var current: State { update { $0 } }
}

extension Ledger.Attempt {
    init(_ message: BrokerMessage) {
        let headers = try? BasicProperties(decoding: message.properties).headers
        self.init(id: headers?["id"]?.stringValue ?? "", retries: headers?["retries"]?.intValue ?? 0)
    }
}
