/// The output of a task whose arguments are unknown. Any of its data may be a secret, so only its code is kept.
extension Redaction {
    /// Workers raise these themselves, without the task's data.
    private static let ownErrors: Set = [
        "NotRegistered", "WorkerLostError", "TimeLimitExceeded", "SoftTimeLimitExceeded",
    ]

    /// - Parameter key: The field of an event, such as `exception`.
    package static func withheld(_ text: String, _ key: String) -> String {
        if key == "traceback" { return withheld(traceback: text) }
        let text = RetryCause.unwrapped(text)
        if ["None", "True", "False", ""].contains(text) { return text }
        guard key == "exception", let type = Traceback.type(of: text) else { return mark }
        return ownErrors.contains(type) ? text : "\(type)('\(mark)')"
    }

    private static func withheld(traceback: String) -> String {
        var isInFrames = false
        return traceback.split(separator: "\n").compactMap { line -> Substring? in
            if Traceback.headings.contains(line) { isInFrames = line.hasSuffix("last):") }
            if Traceback.headings.contains(line) || isInFrames && line.hasPrefix(" ") { return line }
            defer { isInFrames = false }
            return isInFrames ? "\(Traceback.type(of: line, before: ":") ?? "Exception"): \(mark)" : nil
        }.joined(separator: "\n")
    }
}
