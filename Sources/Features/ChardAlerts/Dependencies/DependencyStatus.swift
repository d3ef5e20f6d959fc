/// The confirmed condition of one dependency. It reads no clock: each call passes the time.
package struct DependencyStatus: Sendable {
    /// A result that is older than this many seconds is not trusted.
    static let maxAge = 30.0

    package let dependency: Dependency
    package private(set) var condition: DependencyCondition
    /// When the dependency was last checked, in seconds since 1970.
    package private(set) var checked: Double?
    /// When its state last changed.
    package private(set) var since: Double?
    /// Whether the last check found a problem that the next one must confirm.
    package private(set) var isInDoubt = false

    package init(_ dependency: Dependency) {
        self.dependency = dependency
        condition = dependency.isOptional ? .unused : .unknown("It has not been checked yet.")
    }

    /// Records the result of a check.
    ///
    /// A problem counts only if two checks in a row find one, so that a reconnect or a failover raises no alarm.
    package mutating func record(_ new: DependencyCondition, now: Double) {
        if new.state == .unknown, condition.state == .unused { return }
        isInDoubt = new.problem != nil && condition.problem == nil && !isInDoubt && !dependency.isLocal
        guard !isInDoubt else { return }
        if new.state != condition.state { since = now }
        condition = new
        checked = now
    }

    /// The dependencies in use. Those that could not be checked are unknown.
    package static func shown(_ all: [DependencyStatus], now: Double) -> [DependencyStatus] {
        all.filter { $0.condition.state != .unused }.map { status in
            var status = status
            let needs = status.dependency.needs
            if let cause = all.first(where: { needs.contains($0.dependency.id) && $0.condition.state.isDown }) {
                status.condition = .unknown("It cannot be checked while this is down: \(cause.dependency.name).")
            } else if let checked = status.checked, now - checked > maxAge {
                status.condition = .unknown("Its last check is too old.")
            }
            return status
        }
    }

    /// The alert that reports its problem.
    package var alert: AlertKey {
        if dependency.id == .broker, condition.state == .unreachable {
            return AlertKey(rule: BrokerSilentRule.name, subject: "")
        }
        return AlertKey(
            rule: dependency.rule,
            subject: dependency.rule == DependencyRule.name ? dependency.id.text : ""
        )
    }

    package var severity: Finding.Severity { condition.state.isDown && !dependency.isRedundant ? .critical : .warning }

    package var finding: Finding? {
        condition.problem.map { problem in
            Finding(
                severity: severity,
                text: problem,
                advice: condition.advice,
                link: dependency.link,
                alert: alert,
                since: since,
                explains: dependency.explains
            )
        }
    }
}
