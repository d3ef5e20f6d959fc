/// What a queue's consumer should be. ``QueueFacts`` computes it, and ``ConsumerMachine`` reaches it.
package struct ConsumerGoal: Equatable {
    struct Consumer: Equatable {
        /// The consumer's prefetch count, or 0 for no limit.
        var window: UInt16
        /// A new generation replaces the consumer, even if the window is the same.
        var generation = 0
        /// Whether the turn queue and the delay queue are consumed too. Due messages pass the backlog through them.
        var takesTurns = false
        /// Whether the delay queue may exist now, even if it was missing before.
        var hasDelays = false
    }

    /// What happens to the messages that were delivered and have not started.
    package enum Prefetched {
        case keep
        case requeue
        /// They are requeued together, by closing the channel when the running task has ended.
        case requeueInOrder
    }

    /// Whether the queue is declared and has a channel, even if it has no consumer.
    package var isServed = true
    /// Nil if the queue should have no consumer.
    var consumer: Consumer?
    package var prefetched = Prefetched.keep
    /// Whether the queue may expire in this state, so that the next consumer has to declare it.
    var mayExpire = false
}
