import CeleryProtocol
import ChardIO
import Synchronization

/// What a message holds in the `HoldStore`. Gates add to it, and only `HoldReleaser` takes from it.
final class Holds: Sendable {
    struct Slot: Sendable {
        struct Acquisition: Sendable {
            var time: MonotonicTime
            var limit: Int
        }

        final class Fate: Sendable {
            /// False while it passes from task to task.
            let isFreed = Atomic(false)
        }

        /// Shared by all copies.
        let fate = Fate()
        var token: String
        var line: FlowLine
        /// Nil if it must not pass to another task.
        var taken: Acquisition?
    }

    struct HeldClaim: Sendable {
        var key: String
        var claim: Claim
        var rule: Uniqueness

        /// How long the claim of a running task is stored.
        var lifetime: Duration { max(rule.time, HoldLimits.lease) }
    }

    struct State {
        /// The slot that a worker of 0.3.0 or earlier has reserved for it.
        var turn: Slot?
        var slot: Slot?
        var claim: HeldClaim?
        var watch: String?
        /// The budget that it was charged to, which `Throttled` pauses.
        var throttle: KeyedLine.Scope?
        /// Parsed once for all gates.
        var arguments: FlowArguments?
        /// See `FlowKeys.isAlone`.
        var isAlone: Bool?
    }

    /// The rules at the time of its arrival.
    let rules: FlowRules
    private let state: Mutex<State>

    init(_ delivery: Delivery, _ message: TaskMessage, rules: FlowRules) {
        self.rules = rules
        let turn =
            delivery.isTurn
            ? ParkedMessage.Turn(
                token: message.header(ParkedMessage.turnHeader),
                line: message.header(ParkedMessage.lineHeader)
            ) : nil
        state = Mutex(State(turn: turn.map { Slot(token: $0.token, line: $0.line) }))
    }

    /// Whether dropped duplicates may be waiting for its result.
    var isShared: Bool { rules.unique != nil || rules.debounce != nil }

    var current: State { state.withLock { $0 } }

    func update(_ change: (inout State) -> Void) { state.withLock { change(&$0) } }

    func takeAll() -> State { state.withLock { exchange(&$0, with: State()) } }
}
