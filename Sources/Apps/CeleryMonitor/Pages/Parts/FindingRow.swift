import ChardAlerts

/// What is not as it should be, and what to do: the partial `findings.html`.
struct FindingRow: Sendable {
    /// A class of style.css.
    var severity: String
    var findingText: String
    var findingAdvice: String

    init(_ finding: Finding) {
        severity = Verdict.name(finding.severity)
        findingText = finding.text
        findingAdvice = finding.advice
    }
}
