/// What happened in a span of time.
package struct SeriesBucket: Sendable, Hashable {
    /// The start of the span, in seconds since 1970.
    package var time: Double
    package var sent = 0
    package var received = 0
    package var started = 0
    package var succeeded = 0
    package var failed = 0
    package var retried = 0
    package var revoked = 0
    package var rejected = 0
    /// The run times in seconds, or nil if no run ended.
    package var runtime: Percentiles?
    /// The seconds that all runs took together. Only some queries set it.
    package var work: Double?
    /// The seconds from received to started, which excludes the time in the broker.
    package var waiting: Percentiles?
    /// The seconds from sent or due to started, for the `queueTimeRuns` runs for which that is known.
    package var queueTime: Percentiles?
    package var queueTimeRuns = 0
    package var usage = UsageTotals()

    package var isEmpty: Bool { Self.paths.allSatisfy { self[keyPath: $0] == 0 } }
}

/// The median, 95th and 99th percentile of a duration, in seconds.
package struct Percentiles: Sendable, Hashable {
    package var p50: Double
    package var p95: Double
    package var p99: Double
}

/// Selects a part of the series. A nil property matches everything.
package struct SeriesFilter: Sendable, Hashable {
    package var name: String?
    package var worker: String?

    package init(name: String? = nil, worker: String? = nil) {
        self.name = name
        self.worker = worker
    }
}
