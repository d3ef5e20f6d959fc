/// The budgets of throttles. Each rate has a sliding window of the tasks that were started.
package protocol ThrottleStore: Sendable {
    /// Charges the cost to all rates, or to none.
    func charge(_ request: ThrottleRequest) async throws -> ThrottleReply
    /// Pauses a scope, so that nothing is charged for `time`. An existing pause is never shortened, but nil ends it.
    func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws
    /// Records which task has paused the scope, so that an operator can end the pause by the task's name.
    func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws
    /// The scopes whose recorded pauses are not over.
    func pausedScopes(by task: String) async throws -> [KeyedLine.Scope]
    /// Returns the remaining time of the scope's pause.
    ///
    /// Without a pause, the result is zero if a task that was denied may still be waiting, and otherwise nil.
    func throttling(of scope: KeyedLine.Scope) async throws -> Duration?
}

/// A request to charge a task's cost to the rates of a throttle.
package struct ThrottleRequest: Sendable {
    /// The number of steps in a period. Starts within one step are recorded as one, at the time of the last.
    package static let steps = 50
    /// A charge outlasts its period by one step, but at most by this time, because a task starts a little after it.
    package static let longestMargin = Duration.seconds(1)
    /// How long after its wait a refused task is expected to ask again.
    package static let retryTimeout = Duration.seconds(3)

    package var scope: KeyedLine.Scope
    package var rates: [Throttle.Rate]
    /// The cost to charge, or nil for a request that only refunds.
    package var cost: Int?
    /// An earlier charge, which is refunded first.
    package var refund: ThrottleCharge?
    /// Whether cheaper tasks must leave room for this one if it is denied. Otherwise they could overtake it forever.
    package var reservesRoom = false

    package init(_ scope: KeyedLine.Scope, _ rates: [Throttle.Rate], cost: Int?, refund: ThrottleCharge? = nil) {
        self.scope = scope
        self.rates = rates
        self.cost = cost
        self.refund = refund
    }
}

/// A cost that was charged to a throttle, with what is needed to refund it.
package struct ThrottleCharge: Sendable, Hashable {
    package var cost: Int
    /// The time of the charge by the store's clock, in milliseconds.
    package var time: Int

    package init(cost: Int, time: Int) {
        self.cost = cost
        self.time = time
    }
}

/// The reply to a ``ThrottleRequest``.
package enum ThrottleReply: Sendable, Hashable {
    case charged(ThrottleCharge)
    /// Nothing was charged. The task may ask again after this time.
    case wait(Duration)
}
