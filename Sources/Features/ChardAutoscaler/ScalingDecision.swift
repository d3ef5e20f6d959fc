/// How many replicas a service shall have, and why. A pure function of rules, figures, history and time.
struct ScalingDecision: Sendable, Hashable {
    enum Rule: String, Sendable, CaseIterable {
        case cpu, memory, active, idle
        case queueLength = "queue_length"
        case oldestMessage = "oldest_message"
        case minimum = "min"
        case maximum = "max"
    }

    var wanted: Int
    /// What asks for a change; nil: nothing does, or it may not be.
    var rule: Rule?
    var reason: String
    /// Seconds until the change may be made; 0: now.
    var cooldown = 0.0

    /// Whether the number is to be changed now.
    var isDue: Bool { rule != nil && cooldown <= 0 }

    /// - Parameter history: With this look as its last.
    init(
        _ service: AutoscaleSettings.Service,
        _ sample: ServiceSample,
        _ history: ScalingHistory,
        now: Double
    ) {
        let rules = service.rules
        self.init(staying: sample, "")
        if let update = sample.update {
            reason = "the service is not scaled while its update is \(update)"
        } else if sample.replicas == 0, rules.min > 0 {
            reason = "the service was manually scaled to 0 replicas; autoscaling resumes when you scale it up"
        } else if sample.replicas < rules.min {
            let reason = "min is \(rules.min)"
            grow(.init(rule: .minimum, replicas: rules.min, reason: reason), sample, rules, history, now)
        } else if let demand = Self.demand(history), demand.replicas > sample.replicas, sample.replicas <= rules.max {
            grow(demand, sample, rules, history, now)
        } else {
            shrink(sample, rules, history, now)
            let held = (sample.paused ?? 0) + (sample.parked ?? 0)
            if let servers = sample.serverWait?.servers {
                reason += "; more replicas would not help the tasks that wait for \(servers.joined(separator: ", "))"
            } else if held > 0 {
                reason += "; more replicas would not help \(ScalingNeed.text(held)) paused or parked tasks"
            }
        }
    }

    private init(staying sample: ServiceSample, _ reason: String) {
        wanted = sample.replicas
        self.reason = reason
    }

    // MARK: More

    /// What all looks of the last ten seconds ask for: a moment's burst is over before a replica has started, and the
    /// figures of two looks at shorter intervals are in part the same.
    private static func demand(_ history: ScalingHistory) -> ScalingNeed.Demand? {
        guard let last = history.looks.last, var demand = last.need.demand,
            let first = history.looks.lastIndex(where: { $0.time <= last.time - ScalingHistory.figureTime })
        else { return nil }
        for look in history.looks[first...] {
            guard let other = look.need.demand else { return nil }
            demand.replicas = min(demand.replicas, other.replicas)
        }
        return demand
    }

    private mutating func grow(
        _ demand: ScalingNeed.Demand,
        _ sample: ServiceSample,
        _ rules: ScalingRules,
        _ history: ScalingHistory,
        _ now: Double
    ) {
        reason = demand.reason
        if let problem = sample.placeProblem {
            reason += "; but the cluster cannot place all \(sample.replicas) replicas: \(problem)"
            return
        }
        if demand.replicas > rules.max {
            reason += "; \(demand.replicas) replicas would be needed, max is \(rules.max)"
        }
        guard sample.replicas < rules.max else { return }
        wanted = min(demand.replicas, rules.max)
        rule = demand.rule
        cooldown = max(0, (history.lastChange?.time ?? -.infinity) + rules.cooldownUp - now)
        explainWait(history)
    }

    // MARK: Fewer

    private mutating func shrink(
        _ sample: ServiceSample,
        _ rules: ScalingRules,
        _ history: ScalingHistory,
        _ now: Double
    ) {
        let enough = sample.replicas > rules.max ? (rules.max, since: history.since) : fewest(sample, rules, history)
        guard let enough else { return }
        guard enough.0 < sample.replicas else {
            reason = "the replica count matches the load"
            return
        }
        if let danger = Self.danger(sample, rules) {
            reason = danger
            return
        }
        wanted = enough.0
        rule = sample.replicas > rules.max ? .maximum : .idle
        cooldown = max(0, (enough.since ?? now) + rules.cooldownDown - now)
        reason =
            rule == .maximum
            ? "max is \(rules.max)"
            : cooldown > 0
                ? "\(ScalingNeed.replicas(wanted)) would be enough"
                : "\(ScalingNeed.replicas(wanted)) would have been enough for \(ScalingNeed.text(rules.cooldownDown)) s"
        explainWait(history)
    }

    /// What has been enough in every look, and since when. nil: there may not be fewer, and the reason says why.
    private mutating func fewest(
        _ sample: ServiceSample,
        _ rules: ScalingRules,
        _ history: ScalingHistory
    ) -> (Int, since: Double?)? {
        switch history.looks.last?.need.fewest {
        case .replicas: break
        case .all(let objection), .unknown(let objection):
            reason = objection
            return nil
        case nil: return nil
        }
        var (fewest, since, known, count) = (0, history.since, 0, 0)
        for look in history.looks {
            count += 1
            switch look.need.fewest {
            case .replicas(let replicas):
                fewest = max(fewest, replicas)
                known += 1
            case .all: (fewest, since, known, count) = (0, look.time, 0, 0)
            case .unknown: break
            }
        }
        guard 2 * known > count else {
            reason = "too many recent metrics are missing to scale down safely"
            return nil
        }
        return (max(fewest, rules.min), since)
    }

    /// The swarm chooses the replica that ends. So none may end while tasks run that could be cut short.
    private static func danger(_ sample: ServiceSample, _ rules: ScalingRules) -> String? {
        guard !rules.interruptsTasks, !sample.canDrain else { return nil }
        guard let busy = sample.busy else {
            return "cannot determine whether tasks are running: \(sample.missing.joined(separator: "; "))"
        }
        guard busy > 0, sample.taskTime ?? .infinity > sample.graceTime else { return nil }
        let time = sample.taskTime.map { "up to \(ScalingNeed.text($0)) s" } ?? "unlimited time"
        return "\(ScalingNeed.text(busy)) tasks are running and may take \(time), but a stopping replica waits only "
            + "\(ScalingNeed.text(sample.graceTime)) s (stop_grace_period or terminationGracePeriodSeconds, and worker.grace_period)"
    }

    private mutating func explainWait(_ history: ScalingHistory) {
        guard cooldown > 0, let change = history.lastChange, change.isForeign else { return }
        reason +=
            "; the service was externally scaled from \(change.from) to \(change.to) replicas, so the cooldown applies"
    }
}
