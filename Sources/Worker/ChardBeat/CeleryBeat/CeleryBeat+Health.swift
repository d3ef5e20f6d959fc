import CeleryProtocol
import ChardServices
import Synchronization

extension CeleryBeat: HealthSource {
    package var kind: String { "beat" }
    package var tags: [String] { [] }

    /// Why the lock or the last runs are unavailable. A leader still sends then.
    package var problem: String? { lock.problem }

    package func health() -> ProcessHealth {
        let verdict: ProcessHealth.Verdict = problem.map { lock.isLeading ? .impaired($0) : .failing($0) } ?? .fine
        return ProcessHealth(
            checks: [ProcessHealth.Check("schedule", verdict)],
            isStopping: false,
            warnings: celery.denials.warnings
        )
    }

    package func metrics() -> [HealthMetric] {
        let (sentRuns, lastSent) = state.withLock { ($0.sentRuns, $0.lastSent) }
        return [
            HealthMetric("chard_beat_leading", "1 if this beat is the leader", lock.isLeading ? 1 : 0),
            HealthMetric("chard_beat_runs_total", isCounter: true, "Runs that this beat has sent", Double(sentRuns)),
            HealthMetric(
                "chard_beat_last_run_timestamp_seconds",
                "Unix time at which this beat last sent a run",
                lastSent.map { [([], $0.secondsSince1970.rounded(.down))] } ?? []
            ),
        ]
    }
}
