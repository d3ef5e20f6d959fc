import ChardIO

/// Withholds the output of a task whose arguments are unknown. Any of its data may be a secret, so only exception types
/// and stack frames are kept.
extension Redaction {
    /// Workers raise these errors themselves, without the task's data.
    private static let ownErrors: Set = [
        "NotRegistered", "WorkerLostError", "TimeLimitExceeded", "SoftTimeLimitExceeded",
    ]

    /// Returns the part of a result, an exception or a traceback that is safe to show.
    ///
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
        var kept: [Substring] = []

        for line in traceback.splitLines() {
            if Traceback.headings.contains(line) {
                isInFrames = line.hasSuffix("last):")
                kept.append(line)
            } else if line.hasPrefix(" ") {
                // A message can quote another traceback, in which only the `File` lines are certain not to be data.
                if isInFrames, !hasMessage || line.hasPrefix("  File \"") { kept.append(line) }
            } else {
                // The first line after the frames has the exception's type and message.
                if isInFrames { kept.append("\(Traceback.type(of: line, before: ":") ?? "Exception"): \(mark)") }
                isInFrames = false
                hasMessage = true
            }
        }
        return kept.joined(separator: "\n")
    }
}

extension TaskRecord {
    /// The properties that hold a task's output, by the name of their field in an event.
    package static let outputs: [String: any WritableKeyPath<TaskRecord, String?> & Sendable] = [
        "result": \.result,
        "exception": \.exception,
        "traceback": \.traceback,
    ]

    package mutating func withholdOutput() {
        for (key, path) in Self.outputs {
            self[keyPath: path] = self[keyPath: path].map { Redaction.withheld($0, key) }
        }
    }
}
