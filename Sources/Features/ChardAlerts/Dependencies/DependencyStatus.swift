/// What is known of one dependency. Pure: the time comes with each call.
package struct DependencyStatus: Sendable {
    /// An older result is not trusted; seconds.
    static let longestAge = 30.0

    package let dependency: Dependency
    package private(set) var condition: DependencyCondition
    /// When it was last checked; seconds since 1970.
    package private(set) var checked: Double?
    /// When its state last changed.
    package private(set) var since: Double?
    /// The last check found a problem, which the next one must confirm.
    package private(set) var isInDoubt = false

    package init(_ dependency: Dependency) {
        self.dependency = dependency
        condition = dependency.isOptional ? .unused : .unknown("It has not been checked yet.")
    }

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
            } else if let checked = status.checked, now - checked > longestAge {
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
