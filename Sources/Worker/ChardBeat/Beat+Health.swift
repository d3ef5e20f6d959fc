import ChardServices
import Synchronization

/// What a beat can tell of itself.
struct BeatCondition: Sendable {
    /// The number of its lease, while it leads.
    var fence: Int?
    /// What keeps it from leading or sending, and would not if it tried again in vain.
    var problem: String?
    /// Why runs could not be sent, by the names of their entries.
    var unsent: [String: String] = [:]
    /// Periodic tasks, with those that were set while beats run; nil: it has not led yet.
    var entries: Int?
    /// The entries that do not allow overlaps.
    var watched: [BeatEntry] = []
    /// By task name, the runs that were sent since `watchForOtherBeats` last looked.
    var sent: [String: Int] = [:]
}

extension Beat: HealthSource {
    public var kind: String { "beat" }
    public var tags: [String] { [] }

    public func health() -> ProcessHealth {
        let problem = condition.withLock { condition in
            condition.problem ?? condition.unsent.min { $0.key < $1.key }.map { "\($0.key) could not be sent: \($0.value)" }
        }
        let check = ProcessHealth.Check("schedule", problem.map { .failing($0) } ?? .fine)
        return ProcessHealth(checks: [check], isStopping: shutdown.hasBegun, warnings: sender.celery.denials.warnings)
    }

    public func metrics() -> [HealthMetric] {
        let (fence, entries) = condition.withLock { ($0.fence, $0.fence == nil ? nil : $0.entries) }
        let lastRun = lastSent.load(ordering: .relaxed)
        return [
            HealthMetric("chard_beat_leading", "1 if this beat is the leader", fence == nil ? 0 : 1),
            HealthMetric("chard_beat_fence", "Fencing token of this beat's lease, or 0", Double(fence ?? 0)),
            // Only the leader reads the entries that were set at run time.
            HealthMetric(
                "chard_beat_entries",
                "Periodic tasks in the schedule",
                entries.map { [([], Double($0))] } ?? []
            ),
            HealthMetric(
                "chard_beat_runs_total",
                isCounter: true,
                "Runs that this beat has sent",
                Double(sentRuns.load(ordering: .relaxed))
            ),
            HealthMetric(
                "chard_beat_overlap_skips_total",
                isCounter: true,
                "Runs that this beat has skipped because the previous run had not finished",
                Double(skippedRuns.load(ordering: .relaxed))
            ),
            HealthMetric(
                "chard_beat_last_run_timestamp_seconds",
                "Unix time at which this beat last sent a run",
                lastRun > 0 ? [([], Double(lastRun))] : []
            ),
        ]
    }

    func note(problem: String?) { condition.withLock { $0.problem = problem } }
}
