/// A retry of a task by an operator.
package struct Repetition: Sendable, Hashable {
    package var newID: String
    package var who: String
    /// Seconds since 1970.
    package var time: Double

    package init(newID: String, who: String, time: Double) { (self.newID, self.who, self.time) = (newID, who, time) }
}
