/// Who did what.
package struct AuditEntry: Sendable, Hashable {
    /// Seconds since 1970.
    package var time: Double
    package var who: String
    /// Of the connection.
    package var address: String
    /// The action's name, or `login`, `login-refused`, …
    package var action: String
    package var subject: String
    package var details: String
    /// What came of it: the line that the person saw, or the error.
    package var outcome: String
    package var isError: Bool

    package init(
        time: Double,
        who: String,
        address: String,
        action: String,
        subject: String,
        details: String,
        outcome: String,
        isError: Bool
    ) {
        (self.time, self.who, self.address, self.action, self.subject) = (time, who, address, action, subject)
        (self.details, self.outcome, self.isError) = (details, outcome, isError)
    }
}
