import CeleryProtocol
import ChardState

/// Reports the use of sessions, but only after one of the worker's tasks has used one.
extension WorkerCore {
    private var sessionCounts: (counts: SessionHost.Counts, cached: Int, bytes: Int)? {
        guard let counts = celery.sessionHost.counts else { return nil }
        let size = celery.sessionCache?.size
        return (counts, size?.sessions ?? 0, size?.bytes ?? 0)
    }

    /// The number of cached sessions, for heartbeats.
    var cachedSessions: CeleryValue? { sessionCounts.map { .int($0.cached) } }

    /// The counters for `inspect stats`.
    var sessionStats: CeleryValue? {
        guard let (counts, cached, bytes) = sessionCounts else { return nil }
        return [
            "cached": .int(cached),
            "bytes": .int(bytes),
            "hits": .int(counts.hits),
            "misses": .int(counts.misses),
            "writes": .int(counts.writes),
            "duplicates": .int(counts.duplicates),
            "stale": .int(counts.stale),
        ]
    }

    var sessionMetrics: [HealthMetric] {
        guard let (counts, cached, bytes) = sessionCounts else { return [] }
        return [
            HealthMetric("chard_worker_sessions", "Sessions in the worker's cache", Double(cached)),
            HealthMetric("chard_worker_session_cache_bytes", "Memory of the session cache", Double(bytes)),
            HealthMetric(
                "chard_worker_session_reads_total",
                isCounter: true,
                "Reads of sessions by tasks, by source",
                [([("source", "cache")], Double(counts.hits)), ([("source", "redis")], Double(counts.misses))]
            ),
            HealthMetric(
                "chard_worker_session_writes_total",
                isCounter: true,
                "Writes to sessions by tasks, by outcome",
                [
                    ([("outcome", "applied")], Double(counts.writes)),
                    ([("outcome", "duplicate")], Double(counts.duplicates)),
                    ([("outcome", "stale")], Double(counts.stale)),
                ]
            ),
        ]
    }
}
