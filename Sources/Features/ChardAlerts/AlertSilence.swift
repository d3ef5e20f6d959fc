/// Nobody is told of these alerts for a while; they are shown all the same.
package struct AlertSilence: Sendable, Hashable {
    package var rule: String
    /// Empty: all of the rule's.
    package var subject: String
    /// Seconds since 1970.
    package var until: Double
    /// Who wanted it.
    package var who: String
    /// In their words; may be empty.
    package var reason = ""

    package init(rule: String, subject: String, until: Double, who: String, reason: String = "") {
        (self.rule, self.subject, self.until, self.who, self.reason) = (rule, subject, until, who, reason)
    }

    package func covers(_ alert: AlertKey, at now: Double) -> Bool {
        now < until && rule == alert.rule && (subject.isEmpty || subject == alert.subject)
    }
}
