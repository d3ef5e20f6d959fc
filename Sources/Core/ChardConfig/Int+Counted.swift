extension Int {
    /// For example `1 task` or `2 tasks`.
    package func counted(_ noun: String) -> String { "\(self) \(noun)\(self == 1 ? "" : "s")" }
}
