/// The result of counting a start of a redelivered message.
package struct StartCount: Sendable, Hashable {
    /// How an attempt with the message's task ID has ended.
    package enum Outcome: Int, Sendable {
        case succeeded = 1
        /// The attempt has sent its retry.
        case retried = 2
    }

    /// The start's number, from 1.
    package var number: Int
    package var outcome: Outcome?

    package init(number: Int, outcome: Outcome? = nil) {
        self.number = number
        self.outcome = outcome
    }
}
