import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardStores

extension Dependency {
    /// Checks that Chard's beat sends the periodic tasks alone and on time, if any are enabled. Of Celery's beat,
    /// it checks only that one which `chard` has started is still running.
    static func beat(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(ID("beat"), "Beat") {
            let (listing, evidence) = try await monitor.withEvidence(try await BeatListing(monitor.celery))
            if let record = listing.celeryBeat {
                if evidence.showsEnd(of: record) { return .stoppedCeleryBeat(record) }
                if record.leader != nil, listing.leader == nil { return .ok("Celery's") }
            }

            let active = listing.rows.filter { $0.entry.isEnabled && $0.pause == nil }
            guard !active.isEmpty else { return .unused }

            let owner = listing.ownership.owner()
            if !listing.knowsLeader, let lease = monitor.celery.configuration.beatLease, owner.takesChanges {
                return .unknown("The monitor cannot read the Kubernetes Lease \(lease).")
            }
            guard let leader = listing.leader else { return evidence.condition(of: owner) }
            if let twice = evidence.condition(beside: leader) { return twice }

            let limit = monitor.now - SchedulesPage.patience
            let overdue = active.compactMap { row -> String? in
                guard let next = row.next, next.secondsSince1970 < limit else { return nil }
                return row.entry.name
            }
            guard !overdue.isEmpty else { return .ok() }
            return .degraded(
                "late",
                "The beat is late with \(FindingRules.list(overdue)).",
                advice: "See the log of \(leader)."
            )
        }
        dependency.link = Section.schedules.path
        dependency.needs = [.redis, .broker]
        dependency.isOptional = monitor.celery.configuration.beat.entries.isEmpty
        dependency.explains = [ScheduleRule.name]
        return dependency
    }
}

extension DependencyCondition {
    fileprivate static func stoppedCeleryBeat(_ record: CeleryBeatRecord) -> DependencyCondition {
        .failing(
            "stopped",
            "Celery's beat has stopped, so no periodic tasks are sent.",
            advice: "See its log, and start chard beat or the worker with -B again. If you have removed or replaced "
                + "that beat, delete the Redis key \(record.key)."
        )
    }
}

extension BeatEvidence {
    /// Whether the recorded beat has stopped, and no plain `celery beat` has sent its tasks since.
    func showsEnd(of record: CeleryBeatRecord) -> Bool {
        let end = record.lastSeen.secondsSince1970 + SchedulesPage.patience
        return record.leader == nil && !foreign.values.contains { $0 > end }
    }

    /// The condition while no Chard beat is known to lead. That alone is no problem, because `celery beat` may send the
    /// tasks.
    func condition(of owner: ScheduleOwner) -> DependencyCondition {
        guard foreign.isEmpty else { return .ok("not Chard's") }
        switch owner {
        case .stopped:
            return .failing(
                "stopped",
                "Chard's beat has stopped, and no other beat has been seen.",
                advice: "Start chard beat again, unless Celery's beat has replaced it: two beats send every task twice."
            )
        case .celery:
            return .unchecked("not Chard's", reason: "The monitor cannot tell whether Celery's beat is running.")
        case .chard, .notStarted, .unknown:
            return .unchecked("not seen", reason: "No Chard beat has been seen, and the monitor cannot check Celery's.")
        }
    }

    /// The condition while Chard's beat `leader` runs. It is nil unless another beat sends as well.
    func condition(beside leader: String) -> DependencyCondition? {
        guard !twice.isEmpty else { return nil }
        return .degraded(
            "two beats",
            "Two beats send \(FindingRules.list(twice)).",
            advice: "Besides Chard's beat (\(leader)), another one sends on the same schedule, probably Celery's. "
                + "Stop one of them."
        )
    }
}
