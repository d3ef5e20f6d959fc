import ChardHistory
import ChardMonitorModel

/// A task name's attempts by worker or by app version, for the partial `attempts.html`.
struct AttemptsTable: Sendable {
    struct Row: Sendable {
        var label: String
        var labelPath: String?
        var version: String?
        var succeeded: String
        var failed: String
        var retried: String
        var errorRate: String
        var isBad: Bool

        init(_ label: String, path: String? = nil, version: String? = nil, _ attempts: AttemptCounts) {
            self.label = label
            labelPath = path
            self.version = version
            succeeded = Format.count(attempts.succeeded)
            failed = Format.count(attempts.failed)
            retried = Format.count(attempts.retried)
            errorRate = attempts.errorRate.map(Format.percent) ?? "–"
            isBad = attempts.isBad
        }
    }

    var tableTitle: String
    var labelTitle: String
    var attemptRows: [Row]

    private static let maxRows = 20

    /// Lists the workers with the most errors, and one row for the rest of `total`. Returns nil if there were no
    /// attempts.
    init?(byWorker all: [WorkerAttempts], total: AttemptCounts) {
        let shown = all.filter { $0.worker != nil }.sorted().prefix(Self.maxRows)
        tableTitle = "By worker"
        labelTitle = "Worker"
        attemptRows = shown.map { entry in
            let worker = entry.worker ?? ""
            return Row(worker, path: "/workers/\(Format.path(worker))", version: entry.version, entry.attempts)
        }

        var rest = total
        for entry in shown {
            rest.succeeded = max(0, rest.succeeded - entry.attempts.succeeded)
            rest.failed = max(0, rest.failed - entry.attempts.failed)
            rest.retried = max(0, rest.retried - entry.attempts.retried)
        }
        // Histories of earlier releases have totals without workers.
        if rest.total > 0 { attemptRows.append(Row(shown.isEmpty ? "Not recorded" : "Other or not recorded", rest)) }
        guard !attemptRows.isEmpty else { return nil }
    }

    /// Lists the app versions. Returns nil unless there are several to compare.
    init?(byVersion all: [WorkerAttempts]) {
        let versions = Dictionary(grouping: all, by: \.version).map { version, rows in
            var attempts = AttemptCounts()
            for row in rows { attempts.add(row.attempts) }
            return WorkerAttempts(worker: nil, version: version, attempts: attempts)
        }
        guard versions.count > 1 else { return nil }
        tableTitle = "By app version"
        labelTitle = "Version"
        attemptRows = versions.sorted().prefix(Self.maxRows).map { Row($0.version ?? "Not reported", $0.attempts) }
    }
}

extension AttemptCounts {
    /// Whether over 5% of the runs failed for good, or over half of the attempts were retried. Fewer retries are
    /// normal.
    var isBad: Bool { failed * 20 > succeeded + failed || retried * 2 > total }
}
