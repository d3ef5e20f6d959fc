/// A retry of a task by an operator.
package struct Repetition: Sendable, Hashable {
    /// The task ID of the retry.
    package var newID: String
    /// The operator who asked for the retry.
    package var who: String
    /// Seconds since 1970.
    package var time: Double
    /// False until the broker has confirmed its message, or a worker has reported it.
    package var isConfirmed: Bool
    /// The queue that the retry was sent to. It is nil for a requeued dead letter, and in records of earlier releases.
    package var queue: String?

    package init(newID: String, who: String, time: Double, isConfirmed: Bool = true, queue: String? = nil) {
        self.newID = newID
        self.who = who
        self.time = time
        self.isConfirmed = isConfirmed
        self.queue = queue
    }
}
