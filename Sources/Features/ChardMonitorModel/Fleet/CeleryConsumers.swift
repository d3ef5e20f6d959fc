import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// The queues that Celery's workers consume, by their own reports. Redis has no record of these workers.
package struct CeleryConsumers: Sendable {
    /// The names of the workers that consume each queue, sorted.
    package private(set) var workers: [String: [String]] = [:]
    /// Queues of workers that have gone, and whose messages may not have returned yet.
    private(set) var formerQueues: Set<String> = []
    /// Queues of silent workers that may only be busy: they have the solo pool, or one of their replies was late.
    private var uncertainQueues: Set<String> = []
    /// Whether every worker that is online has reported its queues.
    private var isComplete: Bool

    /// Combines the workers' heartbeats with their replies to `inspect`.
    ///
    /// - Parameters:
    ///   - surveyed: When all workers were last asked, in seconds since 1970. It is 0 before the first survey, and
    ///     after an action has made the last one outdated.
    ///   - isSettled: False until they have been asked twice, because a worker may have been late the first time.
    package init(
        workers all: [WorkerStatus],
        reports: [String: WorkerReport],
        surveyed: Double,
        isSettled: Bool = true
    ) {
        let statuses = Dictionary(all.map { ($0.name, $0) }) { first, _ in first }
        // Without a current survey, the newest reply shows when the workers were last asked.
        let lastSurvey = surveyed > 0 ? surveyed : reports.values.map(\.asked).max() ?? 0
        let wereAsked = lastSurvey > 0
        let haveAllReported = all.allSatisfy { !$0.isAlive || $0.isChard || reports[$0.name]?.queueNames != nil }
        isComplete = isSettled && wereAsked && haveAllReported

        for (name, report) in reports.sorted(by: { $0.key < $1.key }) {
            let status = statuses[name]
            guard !report.isChard, status?.isChard != true else { continue }

            let queues = Set(report.queueNames ?? [])
            if Self.isConsuming(status, report: report, lastSurvey: lastSurvey) {
                for queue in queues { workers[queue, default: []].append(name) }
            } else {
                formerQueues.formUnion(queues)
                if Self.mayBeBusy(status, report: report) { uncertainQueues.formUnion(queues) }
            }
        }
    }

    /// A worker without heartbeats counts as a consumer for as long as it replies.
    private static func isConsuming(_ status: WorkerStatus?, report: WorkerReport, lastSurvey: Double) -> Bool {
        if status?.isAlive == true { return true }
        let hasRepliedToLastSurvey = report.asked >= lastSurvey
        // A worker whose heartbeats ended only after its reply has stopped since then.
        let hasRepliedWithoutHeartbeats = report.asked > (status?.heartbeatDeadline ?? 0)
        return hasRepliedToLastSurvey && hasRepliedWithoutHeartbeats
    }

    private static func mayBeBusy(_ status: WorkerStatus?, report: WorkerReport) -> Bool {
        guard status?.isOffline != true else { return false }
        // A solo pool cannot reply while it runs a task.
        if WorkerStats(report).pool == "solo" { return true }

        // Only heartbeats name the software. Without them, a worker counts as gone once it has missed a second survey.
        let sendsHeartbeats = status?.software != nil
        return !sendsHeartbeats && report.missed == 1
    }

    /// Whether `workers` names all that consume the queue.
    func knowsAll(of queue: String) -> Bool { isComplete && !uncertainQueues.contains(queue) }
}

extension WorkerStatus {
    /// Allows for the time that a heartbeat takes to arrive.
    private static let heartbeatTransitSeconds = 2.0

    /// When its heartbeats count as ended, in seconds since 1970. Celery also waits for two intervals.
    package var heartbeatDeadline: Double { lastHeard + 2 * frequency + Self.heartbeatTransitSeconds }

    package var isChard: Bool { software?.hasPrefix("chard ") == true }
}

extension WorkerReport {
    package var isChard: Bool { stats?["chard"] != nil }
}
