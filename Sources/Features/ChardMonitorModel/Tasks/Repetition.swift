/// A retry of a task by an operator.
package struct Repetition: Sendable, Hashable {
    package var newID: String
    package var who: String
    /// Seconds since 1970.
    package var time: Double
    /// False until the broker has confirmed its message, or a worker has reported it.
    package var isConfirmed: Bool

    package init(newID: String, who: String, time: Double, isConfirmed: Bool = true) {
        self.newID = newID
        self.who = who
        self.time = time
        self.isConfirmed = isConfirmed
    }
}
