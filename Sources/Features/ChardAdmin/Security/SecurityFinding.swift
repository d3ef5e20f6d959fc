/// One result of `chard check --security`. The functions that make findings are pure; the command gathers their facts.
package struct SecurityFinding: Sendable, Hashable {
    /// How serious the finding is. A note is an optional protection that is off, or a weakness that only this machine
    /// can reach.
    package var level: SettingsCheck.Level
    /// The setting or file that the finding is about.
    package var subject: String
    package var text: String
    /// What to do about it. It is empty if the level is `ok`.
    package var fix: String
    /// Whether the finding reports that a server could not be inspected.
    package private(set) var isUnchecked = false

    package init(_ level: SettingsCheck.Level, _ subject: String, _ text: String, fix: String) {
        self.level = level
        self.subject = subject
        self.text = text
        self.fix = fix
    }

    package static func ok(_ subject: String, _ text: String) -> Self { Self(.ok, subject, text, fix: "") }

    /// A problem for a server that cannot be inspected, because such a server must not pass the audit.
    package static func unchecked(_ subject: String, _ error: any Error) -> Self {
        let text = "cannot check its permissions: \(error)"
        var finding = Self(.problem, subject, text, fix: "run chard check and fix the connection")
        finding.isUnchecked = true
        return finding
    }

    /// The settings whose servers were all inspected, according to the findings about servers.
    package static func reachedSettings(in findings: [Self]) -> Set<String> {
        Set(findings.map(\.subject)).subtracting(findings.filter(\.isUnchecked).map(\.subject))
    }
}
