extension Int {
    /// The number followed by a regular noun in the singular or plural, such as `1 task` or `2 tasks`.
    package func counted(_ noun: String) -> String { "\(self) \(noun)\(self == 1 ? "" : "s")" }
}
