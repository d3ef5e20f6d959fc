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

    /// The workers with the most errors, and one row for the rest of `total`. Nil without attempts.
    init?(byWorker all: [WorkerAttempts], total: AttemptCounts) {
        let shown = all.filter { $0.worker != nil }.sorted().prefix(Self.maxRows)
        tableTitle = "By worker"
        labelTitle = "Worker"
        attemptRows = shown.map { one in
            let worker = one.worker ?? ""
            return Row(worker, path: "/workers/\(Format.path(worker))", version: one.version, one.attempts)
        }
        var rest = total
        for one in shown {
            rest.succeeded = max(0, rest.succeeded - one.attempts.succeeded)
            rest.failed = max(0, rest.failed - one.attempts.failed)
            rest.retried = max(0, rest.retried - one.attempts.retried)
        }
        // Histories of earlier releases have totals without workers.
        if rest.total > 0 { attemptRows.append(Row(shown.isEmpty ? "Not recorded" : "Other or not recorded", rest)) }
        guard !attemptRows.isEmpty else { return nil }
    }

    /// Nil unless there are versions to compare.
    init?(byVersion all: [WorkerAttempts]) {
        let versions = Dictionary(grouping: all, by: \.version).map { version, rows in
            WorkerAttempts(worker: nil, version: version, attempts: rows.reduce(into: .init()) { $0.add($1.attempts) })
        }
        guard versions.count > 1 else { return nil }
        tableTitle = "By app version"
        labelTitle = "Version"
        attemptRows = versions.sorted().prefix(Self.maxRows).map { Row($0.version ?? "Not reported", $0.attempts) }
    }
}

extension AttemptCounts {
    /// Retries alone are normal until they are the majority.
    var isBad: Bool { failed * 20 > succeeded + failed || retried * 2 > total }
}
