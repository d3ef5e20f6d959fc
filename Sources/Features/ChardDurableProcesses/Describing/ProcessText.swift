import CeleryProtocol

/// The wording that the command line, the monitor and test timelines share.
package enum ProcessText {
    /// A job's status in words.
    package static func text(_ status: JobState.Status) -> String {
        switch status {
        case .pending: "not started"
        case .resting: "waiting to retry"
        case .undoing: "compensating"
        case .undoResting: "waiting to retry the compensation"
        default: status.rawValue
        }
    }

    /// What a step does, in a few words.
    package static func text(_ step: StepDefinition) -> String {
        let work =
            switch step.work {
            case .task(let task): task.task
            case .approval(let role): role.map { "approval by \($0)" } ?? "approval"
            case .pause(let time): "wait \(duration(time))"
            case .until: "wait until a time"
            case .signal(let name): "signal \(name)"
            case .process(let name, let range, _): range == .any ? "process \(name)" : "process \(name) \(range.text)"
            case .first(let names): "first of \(names.joined(separator: ", "))"
            case .fail: "fail"
            }
        return step.each == nil ? work : "\(work), for each item"
    }

    /// A step's part in branches, loops and `finally`.
    package static func roles(of step: StepDefinition, in definition: ProcessDefinition) -> [String] {
        var roles = step.isFinally ? ["finally"] : []
        for other in definition.steps {
            let patterns = other.catches.filter { $0.step == step.name }.map(\.pattern)
            guard !patterns.isEmpty else { continue }
            let errors = patterns.map { $0 == ErrorType.wildcardPattern ? "any error" : $0 }.joined(separator: ", ")
            roles.append("handles \(errors) from \(other.name)")
        }
        if let loop = step.loop {
            roles.append("repeats\(loop.from.map { " from \($0)" } ?? ""), at most \(loop.limit) rounds")
        }
        return roles + (step.isOptional ? ["optional"] : [])
    }

    /// What a running step waits for, or nil for a step that never waits.
    static func awaited(by step: StepDefinition) -> String? {
        switch step.work {
        case .task(let task): "the task \(task.task)"
        case .approval(let role): "approval" + (role.map { " by \($0)" } ?? "")
        case .pause, .until: "its timer"
        case .signal(let name): "the signal \(name)"
        case .process(let name, _, _): "the subprocess \(name)"
        case .first, .fail: nil
        }
    }

    /// An error with its type, unless the message already begins with that.
    package static func error(_ message: String, type: ErrorType?) -> String {
        guard let qualifiedName = type?.name, let className = qualifiedName.split(separator: ".").last else {
            return message
        }
        if message.hasPrefix(className) || message.hasPrefix(qualifiedName) { return message }
        return "\(qualifiedName): \(message)"
    }

    /// A duration with as many units as it needs, such as `2d3h` or `1s500ms`.
    package static func duration(_ milliseconds: Int) -> String {
        var text = ""
        var rest = milliseconds
        for (unit, size) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)] {
            if rest >= size { text += "\(rest / size)\(unit)" }
            rest %= size
        }
        return text.isEmpty ? "0s" : text
    }

    package static func json(_ value: CeleryValue) -> String {
        String(decoding: JSONWriter.bytes(value), as: UTF8.self)
    }

    /// Shortens text to one line of at most `limit` characters. Control characters become spaces.
    package static func line(_ text: String, _ limit: Int) -> String {
        let start = text.prefix(limit + 1)
        let line = start.count > limit ? start.prefix(limit - 1) + "…" : start
        let printable = line.map { character -> Character in
            let isControl = character.asciiValue.map { $0 < UInt8(ascii: " ") } ?? false
            return character.isNewline || isControl ? " " : character
        }
        return String(printable)
    }

    /// Quotes text, if necessary, as one argument of a shell command.
    package static func shellWord(_ text: String) -> String {
        if text.allSatisfy({ $0.isLetter || $0.isNumber || "-_./:@".contains($0) }) { return text }
        return "'" + text.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
}
