import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// The queues that Celery's workers consume, by their own reports. Redis has no record of these workers.
package struct CeleryConsumers: Sendable {
    /// The names of the workers that consume each queue, sorted.
    package private(set) var workers: [String: [String]] = [:]
    /// Queues of workers that have gone, and whose messages may not have returned yet.
    private(set) var former: Set<String> = []
    /// Queues of silent workers that may only be busy: they have the solo pool, or one of their replies was late.
    private var uncertain: Set<String> = []
    /// Whether every worker that is online has reported its queues.
    private var isComplete: Bool

    /// - Parameters:
    ///   - surveyed: When all workers were last asked, or 0 if their replies are missing or were discarded.
    ///   - isSettled: False until they have been asked twice, because a worker may have been late the first time.
    package init(
        workers all: [WorkerStatus],
        reports: [String: WorkerReport],
        surveyed: Double,
        isSettled: Bool = true
    ) {
        let statuses = Dictionary(all.map { ($0.name, $0) }) { first, _ in first }
        let newest = reports.values.reduce(surveyed) { max($0, $1.asked) }
        let lastSurvey = surveyed > 0 ? surveyed : newest
        let haveAllReported = all.allSatisfy { !$0.isAlive || $0.isChard || reports[$0.name]?.queueNames != nil }
        isComplete = isSettled && newest > 0 && haveAllReported

        for (name, report) in reports.sorted(by: { $0.key < $1.key }) {
            let status = statuses[name]
            guard !report.isChard, status?.isChard != true else { continue }

            let queues = Set(report.queueNames ?? [])
            if Self.isConsuming(status, report: report, lastSurvey: lastSurvey) {
                for queue in queues { workers[queue, default: []].append(name) }
            } else {
                former.formUnion(queues)
                if Self.mayBeBusy(status, report: report) { uncertain.formUnion(queues) }
            }
        }
    }

    /// A worker without heartbeats counts as a consumer for as long as it replies.
    private static func isConsuming(_ status: WorkerStatus?, report: WorkerReport, lastSurvey: Double) -> Bool {
        if status?.isAlive == true { return true }
        let silentSince = status.map { $0.lastHeard + 2 * $0.frequency + 2 } ?? 0
        return report.asked >= lastSurvey && report.asked > silentSince
    }

    private static func mayBeBusy(_ status: WorkerStatus?, report: WorkerReport) -> Bool {
        guard status?.isOffline != true else { return false }
        // Without heartbeats, only its replies show whether a worker is there.
        let isLate = report.missed == 1 && status?.software == nil
        return isLate || WorkerStats(report).pool == "solo"
    }

    /// Whether `workers` names all that consume the queue.
    func knowsAll(of queue: String) -> Bool { isComplete && !uncertain.contains(queue) }
}

extension WorkerStatus {
    package var isChard: Bool { software?.hasPrefix("chard ") == true }
}

extension WorkerReport {
    package var isChard: Bool { stats?["chard"] != nil }
}
