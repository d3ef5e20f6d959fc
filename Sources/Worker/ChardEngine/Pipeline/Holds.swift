import CeleryProtocol
import ChardIO
import Synchronization

/// What a message holds in the `HoldStore`. Gates add to it, and only `HoldReleaser` takes from it.
final class Holds: Sendable {
    /// A slot of a concurrency limit.
    struct Slot: Sendable {
        /// When the slot was acquired, and the limit at that time.
        struct Acquisition: Sendable {
            var time: MonotonicTime
            var limit: Int
        }

        final class Fate: Sendable {
            /// Whether the slot has been freed in the store. It stays false while the slot passes from task to task.
            let isFreed = Atomic(false)
        }

        /// The state that all copies of this slot share.
        let fate = Fate()
        var token: String
        var line: FlowLine
        /// Nil if the slot must not pass to another task.
        var taken: Acquisition?
    }

    /// The claim of a unique task, with the key that it is stored under.
    struct HeldClaim: Sendable {
        var key: String
        var claim: Claim
        var rule: Uniqueness

        /// How long the claim of a running task is stored.
        var lifetime: Duration { max(rule.time, HoldLimits.lease) }
    }

    struct State {
        /// The slot that a worker of version 0.3.0 or earlier has reserved for the message.
        var turn: Slot?
        var slot: Slot?
        var claim: HeldClaim?
        /// The throttle that the task was charged to, which `Throttled` pauses.
        var throttle: KeyedLine.Scope?
        /// The task's arguments, which are parsed once for all gates.
        var arguments: FlowArguments?
        /// The cached result of `FlowKeys.isAlone`.
        var isAlone: Bool?
    }

    /// The rules that applied when the message arrived.
    let rules: FlowRules
    private let state: Mutex<State>

    init(_ delivery: Delivery, _ message: TaskMessage, rules: FlowRules) {
        self.rules = rules
        var turn: ParkedMessage.Turn?
        if delivery.isTurn {
            turn = ParkedMessage.Turn(
                token: message.header(ParkedMessage.turnHeader),
                line: message.header(ParkedMessage.lineHeader)
            )
        }
        state = Mutex(State(turn: turn.map { Slot(token: $0.token, line: $0.line) }))
    }

    /// Whether dropped duplicates may be waiting for the task's result.
    var isShared: Bool { rules.unique != nil || rules.debounce != nil }

    var current: State { state.withLock { $0 } }

    func update(_ change: (inout State) -> Void) { state.withLock { change(&$0) } }

    func takeAll() -> State { state.withLock { exchange(&$0, with: State()) } }
}
