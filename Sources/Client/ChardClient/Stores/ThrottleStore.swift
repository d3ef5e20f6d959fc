/// The budgets of throttles: for each rate, a sliding window of what was started.
package protocol ThrottleStore: Sendable {
    /// Charges the cost to all rates, or to none.
    func charge(_ request: ThrottleRequest) async throws -> ThrottleReply
    /// Nothing is charged for this long. It never shortens a pause, but nil ends it.
    func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws
    /// Records which task has paused the scope, so that an operator can end the pause by the task's name.
    func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws
    /// The scopes whose recorded pauses are not over.
    func pausedScopes(by task: String) async throws -> [KeyedLine.Scope]
    /// The rest of its pause. Otherwise zero if it has refused a task that may still be waiting for that reason, or nil.
    func throttling(of scope: KeyedLine.Scope) async throws -> Duration?
}

package struct ThrottleRequest: Sendable {
    /// Starts that are closer together than this part of a period are recorded as one, at the time of the last.
    package static let steps = 50
    /// A charge lasts for a step longer than its period, but at most for this time, because a task starts a little later.
    package static let longestMargin = Duration.seconds(1)
    /// How long after its wait a refused task is expected to ask again.
    package static let patience = Duration.seconds(3)

    package var scope: KeyedLine.Scope
    package var rates: [Throttle.Rate]
    /// Nil only refunds.
    package var cost: Int?
    /// An earlier charge, which is taken back first.
    package var refund: ThrottleCharge?
    /// Whether cheaper tasks must leave room for this one if it is refused. Otherwise they could pass it for ever.
    package var reservesRoom = false

    package init(_ scope: KeyedLine.Scope, _ rates: [Throttle.Rate], cost: Int?, refund: ThrottleCharge? = nil) {
        self.scope = scope
        self.rates = rates
        self.cost = cost
        self.refund = refund
    }
}

package struct ThrottleCharge: Sendable, Hashable {
    package var cost: Int
    /// By the store's clock, in milliseconds.
    package var time: Int

    package init(cost: Int, time: Int) { (self.cost, self.time) = (cost, time) }
}

package enum ThrottleReply: Sendable, Hashable {
    case charged(ThrottleCharge)
    case wait(Duration)
}
