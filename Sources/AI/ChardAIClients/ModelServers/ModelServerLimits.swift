/// How long a model server may take, and how much it may say.
package struct ModelServerLimits: Sendable, Hashable {
    /// The longest time without a byte of an answer that has begun. Default 5 s.
    package var silence: Duration = .seconds(5)
    /// The longest wait for an answer to begin: the model may have to be loaded first, other requests go before, and a
    /// long prompt takes its time. Default 5 min.
    package var beginning: Duration = .seconds(300)
    /// For one call in all. Default 10 min.
    package var total: Duration = .seconds(600)
    /// The largest answer in bytes. Default 64 MiB.
    package var maxBytes = 64 * 1_048_576
    /// The longest line of a streamed answer in bytes. Default 1 MiB.
    package var maxLine = 1_048_576

    package init() {}
}
