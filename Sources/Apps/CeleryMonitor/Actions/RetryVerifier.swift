import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardStores

/// Asks the workers, just before a planned retry is sent, whether it would run a task twice or under a wrong name.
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
    private var registered: RegisteredNames?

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

        if task.state == "STARTED", task.lost == nil, await loadRegisteredNames().acksLate.contains(name) {
            throw PageError.badRequest(monitor.redeliveryRefusal(for: task))
        }
        try await expectUnchanged(task)
    }

    /// Checks that the name of the retry cannot be a `shadow`.
    mutating func expectRealName(of repetition: TaskRepetition, retrying task: TaskRecord) async throws {
        // Chard's workers and senders would have reported another name.
        let isReported = task.sent != nil || monitor.ranOnChard(task)
        if monitor.knowsName(of: repetition) || isReported { return }
        guard await loadRegisteredNames().names.contains(repetition.name) else {
            throw PageError.badRequest(repetition.unknownName)
        }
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

    private mutating func loadRegisteredNames() async -> RegisteredNames {
        if let registered { return registered }
        let names = await monitor.registeredNames()
        registered = names
        return names
    }
}

extension Monitor {
    /// Whether the worker that ran the task has not registered its name, which must then be a `shadow`.
    func isUnregistered(_ repetition: TaskRepetition, of task: TaskRecord) -> Bool {
        guard !knowsName(of: repetition), task.started != nil, let worker = task.worker else { return false }
        guard let isRegistered = catalog.isRegistered(repetition.name, on: worker) else { return false }
        return !isRegistered
    }

    /// The text that refuses to retry a task which the broker will deliver again.
    func redeliveryRefusal(for task: TaskRecord) -> String {
        let waitsLong = broker.redis != nil && !ranOnChard(task)
        let timeout = celery.configuration.broker.redis.visibilityTimeout / .seconds(1)
        return RetryPlan.redelivery(of: task, timeout: waitsLong ? timeout : nil, now: Format.now)
    }

    /// Whether the name of the retry is known to be that of a real task.
    fileprivate func knowsName(of repetition: TaskRepetition) -> Bool {
        let name = repetition.name
        if repetition.isNameCertain || name.hasPrefix("celery.") { return true }
        return catalog.description(of: name) != nil || !catalog.workers(of: name).isEmpty
    }

    func ranOnChard(_ task: TaskRecord) -> Bool {
        task.worker.flatMap(fleet.worker)?.isChard ?? false
    }
}
