import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardHistory
import ChardMonitorModel
import ChardStores
import ProcessEngine

/// Decides whether tasks can be retried without running them twice, and retries them.
///
/// Use one value for all tasks of a request, because it caches the replies of workers and the durable processes.
struct TaskRetries: Sendable {
    /// What the operator has confirmed about a task whose outcome is unknown.
    struct Consent: Sendable {
        /// The operator accepts that the task may have run.
        var isLost = false
        /// The operator has selected this task, or has asked for the lost tasks. That confirms `RetryPlan.died`.
        var isChosen = false
        /// The task was selected as a lost task, so it is skipped if it has succeeded since.
        var wasLost = false
        /// The operator confirms that the task's worker has stopped.
        var isStopped = false
        /// The task was selected as a revoked task, so it is skipped if it has succeeded.
        var isRevoked = false

        /// The details for the audit log.
        var details: String { isStopped ? "confirmed that its worker has stopped" : "" }
    }

    /// What a retry did.
    enum Outcome: Sendable {
        case copied(name: String, id: String)
        case step(String, process: String)

        var text: String {
            switch self {
            case .copied(let name, let new): "\(name) was retried as \(new)."
            case .step(let step, let process): "Step \(step) is being retried by its process \(process)."
            }
        }
    }

    /// The workers' replies about all tasks of the request.
    private struct CachedCheck: Sendable {
        var replies: RetryCheck
        var asksAll: Bool
        var time: ContinuousClock.Instant
    }

    private static let maxCheckAge = Duration.seconds(10)

    private let monitor: Monitor
    private var steps: StepRetries
    /// The tasks of the request, about which the workers are asked together.
    private let ids: [String]
    private var check: CachedCheck?
    private var registered: RegisteredNames?
    private let stages: RetryStageFinder

    /// - Parameter snapshot: A fixed snapshot of the broker. By default, each decision uses the monitor's latest.
    init(_ monitor: Monitor, ids: [String] = [], snapshot: BrokerPicture? = nil) {
        self.monitor = monitor
        self.ids = ids
        stages = RetryStageFinder(monitor: monitor) { snapshot ?? monitor.broker.picture }
        steps = StepRetries(monitor.processes) { id in
            try await monitor.ask(.processes) { try await monitor.processes?.process(id) }
        }
    }

    /// Plans a retry from what the monitor already knows. Only `retry` asks the workers.
    ///
    /// - Parameters:
    ///   - earlier: The task's earlier retries, the newest last.
    ///   - failure: Why the task's stored result cannot be read, if it cannot.
    mutating func plan(
        for task: TaskRecord,
        stored: ResultMeta?,
        earlier: [Repetition],
        failure: String? = nil
    ) async -> RetryPlan {
        let moments: [TaskMoment]
        do {
            moments = try await monitor.history.moments(task.id)
        } catch {
            return .refused(ActionRunner.text(error))
        }

        let stage = await stages.stage(id: task.id, record: task, stored: stored)
        if let reason = refusal(of: task, in: stage) { return .refused(reason) }

        switch await steps.standing(of: task) {
        case .retryable(let process, let step): return .step(process: process, step: step)
        case .awaited: return .refused("Its process is still waiting for it. Use the page of the process.")
        case .refused(let reason): return .refused(reason)
        case nil: break
        }

        let (retryStage, unseenRetries) = await stages.stage(ofRetry: earlier.last, of: task)
        if let reason = refusal(afterRetry: earlier.last, in: retryStage) { return .refused(reason) }

        // The event has only a text for display, which may differ from the stored arguments.
        if let failure, monitor.celery.configuration.resultBackend.extended {
            return .refused("Its arguments are in its stored result, which cannot be read: \(failure)")
        }
        let repetition: TaskRepetition
        do {
            repetition = try TaskRepetition(task, stored: stored, moments: moments)
        } catch {
            return .refused(ActionRunner.text(error))
        }
        if isUnregistered(repetition, of: task) { return .refused(repetition.unknownName) }

        let unseen = (stage == .removed ? [task.id] : []) + unseenRetries
        let hasRetryVanished = retryStage == .vanished
        if stage.isOver {
            let retryWarning: RetryPlan.Warning? = hasRetryVanished ? .retryVanished : nil
            let warning = task.mayOutliveRevocation(moments) ? .revokedWhileRunning : retryWarning
            return .copy(repetition, warning: warning, unseen: unseen)
        }

        // Only a lost task gets this far without having ended.
        if let reason = refusal(ofLost: task, name: repetition.name, stored: stored) { return .refused(reason) }
        if task.lost == nil {
            return .copy(repetition, warning: .outcomeUnknown(hasRetryVanished: hasRetryVanished), unseen: unseen)
        }
        return .copy(repetition, warning: .workerDied(hasRetryVanished: hasRetryVanished), unseen: unseen)
    }

    /// Why the task's own message forbids a retry, or nil if the task has ended or is lost.
    private func refusal(of task: TaskRecord, in stage: RetryStage) -> String? {
        switch stage {
        case .removed, .vanished, .ended: nil
        case .requeued: RetryPlan.requeued
        case .revoked: RetryPlan.revoked
        case .unfinished where task.isOrphaned && task.state == "STARTED": nil
        case .unfinished where task.isOrphaned && task.state == "RECEIVED": redelivery(of: task)
        case .unfinished: RetryPlan.unfinished
        }
    }

    /// Why an earlier retry forbids another one, or nil if it is over.
    private func refusal(afterRetry retry: Repetition?, in stage: RetryStage) -> String? {
        switch stage {
        case .removed, .vanished, .ended:
            return nil
        case .revoked:
            return RetryPlan.revokedRetry
        case .unfinished, .requeued:
            let isUnconfirmed = retry.map { !$0.isConfirmed && Format.now - $0.time >= 1 } ?? false
            return isUnconfirmed ? RetryPlan.unconfirmed : RetryPlan.underWay
        }
    }

    /// Why a lost task runs again without a retry, or nil if nothing suggests that it does.
    private func refusal(ofLost task: TaskRecord, name: String, stored: ResultMeta?) -> String? {
        let isSentAgain = (task.sent ?? 0) > (task.started ?? 0) + 1
        if stored?.status == .retry || isSentAgain { return RetryPlan.sentAgain }
        // For a task that is marked as lost, the current setting says nothing: the app may have turned `acks_late` on
        // since.
        if task.lost == nil, monitor.catalog.acksLate(name) == true { return redelivery(of: task) }
        return nil
    }

    /// Retries one task.
    ///
    /// - Parameters:
    ///   - queue: The queue that the retry must go to, or nil for the task's own.
    ///   - choice: Where the retry goes if the task's own queue is unknown.
    ///   - isFirst: Whether to skip the task if it has been retried before.
    /// - Throws: `PageError.badRequest` or `.notFound` with the reason why it was skipped.
    mutating func retry(
        _ id: String,
        as identity: Identity,
        queue: String? = nil,
        orElse choice: RetryQueue.Choice? = nil,
        consent: Consent = Consent(),
        isFirst: Bool = false
    ) async throws -> Outcome {
        let (task, stored, failure) = try await read(id)
        let earlier = try await monitor.history.repetitions(of: [id])[id] ?? []
        if isFirst, earlier.contains(where: \.isConfirmed) { throw PageError.badRequest(RetryPlan.repeated) }

        // An unconfirmed retry that has arrived after all only needs to be confirmed.
        if let last = earlier.last, !last.isConfirmed, await hasArrived(last.newID) {
            try await monitor.history.amend(last, of: id, newID: last.newID)
            return .copied(name: task.name ?? id, id: last.newID)
        }

        switch await plan(for: task, stored: stored, earlier: earlier, failure: failure) {
        case .refused(let reason): throw PageError.badRequest(reason)
        case .step(let process, let step):
            try await steps.retry(process, by: identity.name)
            return .step(step, process: process)
        case .copy(var repetition, let warning, let unseen):
            if let warning { try expectConsent(consent, to: warning) }
            if task.state == "SUCCESS" || stored?.status == .success, warning != .retryVanished {
                try expectSuccessIsAllowed(by: consent, hasUnseen: !unseen.isEmpty)
            }
            try await expectNotHeld(unseen)
            try await expectIdle(task, repetition, isInDoubt: warning?.isOutcomeInDoubt == true, consent)
            try await expectName(repetition, of: task)

            let queueName =
                if let queue { queue } else { try await monitor.retryQueue(of: task, stored, waits: true).name(choice) }
            try await monitor.expectQueue(queueName)
            repetition.queue = queueName
            let newID = try await repetition.send(monitor, as: identity, after: earlier)
            return .copied(name: repetition.name, id: newID)
        }
    }

    /// - Throws: `PageError.badRequest` unless the operator has confirmed the warning.
    private func expectConsent(_ consent: Consent, to warning: RetryPlan.Warning) throws {
        if consent.isLost || (consent.isChosen && warning == .workerDied(hasRetryVanished: false)) { return }
        throw PageError.badRequest("\(warning.text) To retry it anyway, confirm on its page (lost=yes in the API).")
    }

    /// - Throws: `PageError.badRequest` if the operator took a task that has succeeded to be lost or revoked.
    private func expectSuccessIsAllowed(by consent: Consent, hasUnseen: Bool) throws {
        if consent.isLost || consent.wasLost { throw PageError.badRequest("It is no longer lost: it has succeeded.") }
        if consent.isRevoked, !hasUnseen { throw PageError.badRequest("It is no longer revoked: it has succeeded.") }
    }

    /// Reads a task and its stored result. `failure` is set if the result backend is unavailable.
    private func read(_ id: String) async throws -> (task: TaskRecord, stored: ResultMeta?, failure: String?) {
        guard let task = try await monitor.history.task(id) else {
            throw PageError.notFound("Task \(id) is not in the history.")
        }
        do {
            return (task, try await monitor.storedResult(id), nil)
        } catch CeleryError.noResultBackend, is JSONError {
            return (task, nil, nil)
        } catch {
            return (task, nil, "\(error)")
        }
    }

    /// Whether a worker has reported the task, or has stored its state.
    private func hasArrived(_ id: String) async -> Bool {
        if (try? await monitor.history.task(id))?.worker != nil { return true }
        return (try? await monitor.storedResult(id)).map { $0.status != .revoked } ?? false
    }

    // MARK: Asking the workers

    /// Asks the workers about all tasks of the request, unless a recent reply is good enough.
    private mutating func askWorkers(all: Bool) async -> RetryCheck {
        if let check, .now - check.time <= Self.maxCheckAge, check.asksAll || !all { return check.replies }
        let replies = await monitor.checkRetries(of: ids, asksAll: all)
        check = CachedCheck(replies: replies, asksAll: all, time: .now)
        return replies
    }

    /// - Throws: `PageError.badRequest` if a worker holds one of the tasks, or may do so.
    private mutating func expectNotHeld(_ unseen: [String]) async throws {
        for id in unseen {
            let replies =
                ids.contains(id) ? await askWorkers(all: true) : await monitor.checkRetries(of: [id], asksAll: true)
            let doubt = RetryCheck.Doubt(worker: "", connected: monitor.connectedWorkers, isStopConfirmed: true)
            if let reason = replies.objection(to: id, doubt: doubt) { throw PageError.badRequest(reason) }
        }
    }

    /// - Throws: `PageError.badRequest` if the task runs, may run, or will run again without a retry.
    private mutating func expectIdle(
        _ task: TaskRecord,
        _ repetition: TaskRepetition,
        isInDoubt: Bool,
        _ consent: Consent
    ) async throws {
        let replies = await askWorkers(all: isInDoubt)
        let doubt = RetryCheck.Doubt(
            worker: task.worker ?? "its worker",
            connected: isInDoubt ? monitor.connectedWorkers : [],
            isStopConfirmed: consent.isStopped
        )
        if let reason = replies.objection(to: task.id, doubt: isInDoubt ? doubt : nil) {
            throw PageError.badRequest(reason)
        }

        guard isInDoubt else { return }
        if task.state == "STARTED", task.lost == nil, await registeredNames().acksLate.contains(repetition.name) {
            throw PageError.badRequest(redelivery(of: task))
        }

        // The task may have ended or started again while the workers were asked.
        let (current, stored, failure) = try await read(task.id)
        if let failure { throw PageError.badRequest("It may have finished, and its result cannot be read: \(failure)") }
        guard current == task, stored?.status != .success else {
            throw PageError.badRequest("Its state has just changed. Check it before you retry it.")
        }
    }

    /// - Throws: `PageError.badRequest` if the task's name may be a `shadow`.
    private mutating func expectName(_ repetition: TaskRepetition, of task: TaskRecord) async throws {
        // Chard's workers and senders would have reported another name.
        let isReported = task.sent != nil || task.worker.flatMap(monitor.fleet.worker)?.isChard == true
        if isKnown(repetition) || isReported { return }
        guard await registeredNames().names.contains(repetition.name) else {
            throw PageError.badRequest(repetition.unknownName)
        }
    }

    /// Whether the worker that ran the task has not registered its name, which must then be a `shadow`.
    private func isUnregistered(_ repetition: TaskRepetition, of task: TaskRecord) -> Bool {
        guard !isKnown(repetition), task.started != nil, let worker = task.worker else { return false }
        return monitor.catalog.isRegistered(repetition.name, on: worker) == false
    }

    /// Whether the name of the retry is known to be that of a real task.
    private func isKnown(_ repetition: TaskRepetition) -> Bool {
        let name = repetition.name
        let catalog = monitor.catalog
        return repetition.isNameCertain || name.hasPrefix("celery.") || catalog.description(of: name) != nil
            || !catalog.workers(of: name).isEmpty
    }

    private mutating func registeredNames() async -> RegisteredNames {
        let names = if let registered { registered } else { await monitor.registeredNames() }
        registered = names
        return names
    }

    private func redelivery(of task: TaskRecord) -> String {
        let waitsLong = monitor.broker.redis != nil && task.worker.flatMap(monitor.fleet.worker)?.isChard != true
        let timeout = monitor.celery.configuration.broker.redis.visibilityTimeout / .seconds(1)
        return RetryPlan.redelivery(of: task, timeout: waitsLong ? timeout : nil, now: Format.now)
    }
}

extension Monitor {
    /// For the buttons of a task's page.
    func retryPlan(for task: TaskRecord, stored: ResultMeta?) async -> RetryPlan {
        var retries = TaskRetries(self)
        let earlier = try? await history.repetitions(of: [task.id])[task.id]
        return await retries.plan(for: task, stored: stored, earlier: earlier ?? [])
    }
}
