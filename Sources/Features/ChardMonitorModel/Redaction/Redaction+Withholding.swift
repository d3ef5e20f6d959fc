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
        var hasMessage = false
        return traceback.split(separator: "\n").compactMap { line -> Substring? in
            if Traceback.headings.contains(line) {
                isInFrames = line.hasSuffix("last):")
                return line
            }
            // A message can quote another traceback, in which only the places of frames can be told from data.
            if line.hasPrefix(" ") { return isInFrames && (!hasMessage || line.hasPrefix("  File \"")) ? line : nil }
            defer { (isInFrames, hasMessage) = (false, true) }
            return isInFrames ? "\(Traceback.type(of: line, before: ":") ?? "Exception"): \(mark)" : nil
        }.joined(separator: "\n")
    }
}

extension TaskRecord {
    package static let outputs: [String: any WritableKeyPath<TaskRecord, String?> & Sendable] = [
        "result": \.result, "exception": \.exception, "traceback": \.traceback,
    ]

    package mutating func withholdOutput() {
        for (key, path) in Self.outputs {
            self[keyPath: path] = self[keyPath: path].map { Redaction.withheld($0, key) }
        }
    }
}
