import CeleryWorker
import ChardAlerts
import ChardStores

extension Dependency {
    /// `chard beat`, if any periodic task is enabled: whether one leads, and whether it sends on time.
    static func beat(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(ID("beat"), "Beat") {
            let listing = try await BeatListing(monitor.celery)
            let active = listing.rows.filter { $0.entry.isEnabled && $0.pause == nil }
            guard !active.isEmpty else { return .unused }
            if !listing.knowsLeader, let lease = monitor.celery.configuration.beatLease {
                return .unknown("The monitor cannot read the Kubernetes Lease \(lease).")
            }
            guard listing.knowsLeader else { return .unknown("Without Redis, the monitor cannot see a beat.") }
            guard let leader = listing.leader else {
                return .failing(
                    "not running",
                    "No beat is running, so periodic tasks are not sent.",
                    advice: "Start one with chard beat or chard worker -B. If one is running, see its log."
                )
            }
            let limit = monitor.now - SchedulesPage.patience
            let overdue = active.filter { $0.next.map { $0.secondsSince1970 < limit } ?? false }.map(\.entry.name)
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
