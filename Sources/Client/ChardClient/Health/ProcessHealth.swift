/// How a process fares at this moment, as its `/health` says it.
public struct ProcessHealth: Sendable, Hashable {
    public enum Verdict: Sendable, Hashable {
        case fine
        /// It does its work, but not as well as it should: not `/ready`.
        case impaired(String)
        /// It can't do its work; that may pass by itself: not `/health`.
        case failing(String)
        /// Nothing but a new start helps: not `/live`.
        case hung(String)
    }

    public struct Check: Sendable, Hashable {
        /// What was looked at, e.g. `broker`.
        public var name: String
        public var verdict: Verdict

        public init(_ name: String, _ verdict: Verdict) {
            self.name = name
            self.verdict = verdict
        }
    }

    public var checks: [Check]
    /// It was told to end and finishes what it has begun: not `/ready`.
    public var isStopping: Bool
    /// What an operator should fix although it fails no probe, by the name under which it appears among the checks.
    package var warnings: [String: String] = [:]

    public init(checks: [Check], isStopping: Bool = false) {
        self.checks = checks
        self.isStopping = isStopping
    }

    package init(checks: [Check], isStopping: Bool, warnings: [String: String]) {
        self.init(checks: checks, isStopping: isStopping)
        self.warnings = warnings
    }

    public var isLive: Bool { !checks.contains { if case .hung = $0.verdict { true } else { false } } }
    /// Whether it does its work, perhaps impaired.
    public var isHealthy: Bool {
        checks.allSatisfy { check in
            switch check.verdict {
            case .fine, .impaired: true
            case .failing, .hung: false
            }
        }
    }
    /// Whether it takes on work as it should.
    public var isReady: Bool { !isStopping && checks.allSatisfy { $0.verdict == .fine } }
}
