import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardStores

/// Asks the workers, just before a planned retry is sent, whether it would run a task twice.
///
/// It serves one request, and reuses the workers' replies for all of its tasks. Each check throws
/// `PageError.badRequest` with the reason why the task is skipped.
struct RetryVerifier: Sendable {
    /// The workers' replies about all tasks of the request.
    private struct CachedCheck: Sendable {
        var replies: RetryCheck
        var asksAll: Bool
        var time: ContinuousClock.Instant
    }

    private static let maxCheckAge = Duration.seconds(10)

    private let monitor: Monitor
    /// The tasks of the request, about which the workers are asked together.
    private let ids: [String]
    private var check: CachedCheck?
    private var lateTasks: Set<String>?

    init(_ monitor: Monitor, ids: [String]) {
        self.monitor = monitor
        self.ids = ids
    }

    /// Checks that no worker holds, or may hold, one of the tasks that have left their queue without an event.
    mutating func expectNotHeld(_ unseen: [String]) async throws {
        for id in unseen {
            let replies =
                ids.contains(id) ? await askWorkers(all: true) : await monitor.checkRetries(of: [id], asksAll: true)
            // No worker is known to have had the task, so there is none whose stop needs to be confirmed.
            let doubt = RetryCheck.Doubt(worker: "", connected: monitor.connectedWorkers, isStopConfirmed: true)
            if let reason = replies.objection(to: id, doubt: doubt) { throw PageError.badRequest(reason) }
        }
    }

    /// Checks that no worker runs a task that is known to have ended.
    mutating func expectNotRunning(_ task: TaskRecord) async throws {
        let replies = await askWorkers(all: false)
        if let reason = replies.objection(to: task.id, doubt: nil) { throw PageError.badRequest(reason) }
    }

    /// Checks that a task whose outcome is in doubt does not run, and will not run again without a retry.
    ///
    /// - Parameter isStopConfirmed: Whether the operator has confirmed that the task's worker has stopped.
    mutating func expectStopped(_ task: TaskRecord, name: String, isStopConfirmed: Bool) async throws {
        let replies = await askWorkers(all: true)
        let doubt = RetryCheck.Doubt(
            worker: task.worker ?? "its worker",
            connected: monitor.connectedWorkers,
            isStopConfirmed: isStopConfirmed
        )
        if let reason = replies.objection(to: task.id, doubt: doubt) { throw PageError.badRequest(reason) }

        if task.state == "STARTED", task.lost == nil, await loadLateTasks().contains(name) {
            throw PageError.badRequest(monitor.redeliveryRefusal(for: task))
        }
        try await expectUnchanged(task)
    }

    /// Checks that the task has not ended or started again while the workers were asked.
    private func expectUnchanged(_ task: TaskRecord) async throws {
        let current = try await RetrySubject(id: task.id, monitor: monitor)
        if let failure = current.storedFailure {
            throw PageError.badRequest("It may have finished, and its result cannot be read: \(failure)")
        }
        guard current.task == task, current.stored?.status != .success else {
            throw PageError.badRequest("Its state has just changed. Check it before you retry it.")
        }
    }

    /// Asks the workers about all tasks of the request, unless a recent reply is good enough.
    private mutating func askWorkers(all: Bool) async -> RetryCheck {
        if let check, .now - check.time <= Self.maxCheckAge, check.asksAll || !all { return check.replies }
        let replies = await monitor.checkRetries(of: ids, asksAll: all)
        check = CachedCheck(replies: replies, asksAll: all, time: .now)
        return replies
    }

    private mutating func loadLateTasks() async -> Set<String> {
        if let lateTasks { return lateTasks }
        let names = await monitor.lateAcknowledgedTasks()
        lateTasks = names
        return names
    }
}

extension Monitor {
    /// The text that refuses to retry a task which the broker will deliver again.
    func redeliveryRefusal(for task: TaskRecord) -> String {
        let waitsLong = broker.redis != nil && !ranOnChard(task)
        let timeout = celery.configuration.broker.redis.visibilityTimeout / .seconds(1)
        return RetryPlan.redelivery(of: task, timeout: waitsLong ? timeout : nil, now: Format.now)
    }

    func ranOnChard(_ task: TaskRecord) -> Bool {
        task.worker.flatMap(fleet.worker)?.isChard ?? false
    }
}
