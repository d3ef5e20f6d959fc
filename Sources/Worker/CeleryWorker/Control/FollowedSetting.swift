import Logging

/// One setting that a running worker can take on, read from a path and a text.
enum FollowedSetting: Sendable, Hashable {
    case logLevel(Logger.Level)
    case concurrency(Int)
    case autoscale(Autoscale)
    /// `off`: no limit.
    case rateLimit(task: String, OptionalSetting<RateLimit>)

    /// Why a text can't be used, for a person.
    struct Problem: Error, Sendable, Hashable, CustomStringConvertible {
        var description: String
    }

    /// What a path stands for, whatever its value.
    enum Subject: Sendable, Hashable {
        case logLevel
        case concurrency
        case autoscale
        case rateLimit(task: String)

        static let paths = "worker/log_level, worker/concurrency, worker/autoscale, tasks/NAME/rate_limit"

        init(_ path: String) throws(Problem) {
            let parts = path.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
            switch path {
            case "worker/log_level": self = .logLevel
            case "worker/concurrency": self = .concurrency
            case "worker/autoscale": self = .autoscale
            case _ where parts.count == 3 && parts[0] == "tasks" && parts[1] != "" && parts[2] == "rate_limit":
                self = .rateLimit(task: parts[1])
            default:
                throw Problem(description: "it can't be changed at runtime; the runtime settings are \(Self.paths)")
            }
        }
    }

    init(_ subject: Subject, _ text: String) throws(Problem) {
        let text = text.trimmed
        switch subject {
        case .logLevel:
            let names = ["warn": "warning", "fatal": "critical"]
            guard let level = Logger.Level(rawValue: names[text.lowercased()] ?? text.lowercased()) else {
                throw Problem(description: "must be trace, debug, info, notice, warning, error or critical")
            }
            self = .logLevel(level)
        case .concurrency:
            guard let count = Int(text), (1...65_535).contains(count) else {
                throw Problem(description: "must be a whole number from 1 to 65535")
            }
            self = .concurrency(count)
        case .autoscale:
            guard let range = Autoscale(text) else {
                throw Problem(description: "must be the maximum and minimum concurrency, e.g. 16,2")
            }
            self = .autoscale(range)
        case .rateLimit(let task):
            if text.lowercased() == "none" {
                self = .rateLimit(task: task, .off)
            } else if let rate = RateLimit(text) {
                self = .rateLimit(task: task, .on(rate))
            } else {
                throw Problem(description: "must be a rate such as 10/s, 100/m or 1000/h, or none")
            }
        }
    }
}
