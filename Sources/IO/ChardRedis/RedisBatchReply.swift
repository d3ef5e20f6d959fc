/// What became of one batch of commands.
package struct RedisBatchReply: Sendable {
    package struct Failure: Sendable {
        /// Which of the replies.
        package var index: Int
        package var error: RedisServerError
    }

    package enum Outcome: Sendable, Hashable {
        /// All replies are there (some may be errors).
        case answered
        /// The connection broke first. `written` tells whether any byte of the batch had left: if not, the server has
        /// certainly not seen it.
        case lost(written: Bool)
    }

    /// What the owner gave to `append`.
    package let token: UInt64
    package let outcome: Outcome
    /// The replies that were, or held, an error (as EXEC returns them), in order.
    package var errors: [Failure] = []
    /// How many of the replies were null, e.g. a `SET … NX` that found something.
    package var nullCount = 0
    /// The replies in order, if the batch wanted them; else empty.
    package var values: [RedisValue] = []

    package var firstError: RedisServerError? { errors.first?.error }
    package var errorCount: Int { errors.count }
}
