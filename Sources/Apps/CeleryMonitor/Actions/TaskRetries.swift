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

    /// An unconfirmed retry that is younger than this many seconds is probably still being sent.
    private static let confirmationSeconds = 1.0
    /// The seconds by which the clocks of a task's sender and its worker may differ.
    private static let clockTolerance = 1.0

    private let monitor: Monitor
    private var steps: StepRetries
    private var verifier: RetryVerifier
    private let stages: RetryStageFinder

    /// - Parameters:
    ///   - ids: The tasks of the request, about which the workers are asked together.
    ///   - snapshot: A fixed snapshot of the broker. By default, each decision uses the monitor's latest.
    init(_ monitor: Monitor, ids: [String] = [], snapshot: BrokerPicture? = nil) {
        self.monitor = monitor
        verifier = RetryVerifier(monitor, ids: ids)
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

        let sources: RetrySources
        do {
            sources = try await RetrySources(of: task, monitor)
        } catch {
            return .refused("Cannot read its message: \(ActionRunner.text(error))")
        }
        let last = sources.lastRepetition(of: task, among: earlier)
        let (retryStage, unseenRetries) = await stages.stage(ofRetry: last, of: task)
        if let reason = refusal(afterRetry: last, in: retryStage) { return .refused(reason) }
        let hasSucceeded = task.state == "SUCCESS" || stored?.status == .success
        if hasSucceeded, sources.original != nil || last?.newID == task.id { return .refused(RetryPlan.succeededSince) }
        // The original message would also run the rest of its chain again.
        if retryStage == .redone, sources.original != nil { return .refused(RetryPlan.redone) }

        if let failure, sources.original == nil, monitor.celery.configuration.resultBackend.extended {
            return .refused("Its arguments are in its stored result, which cannot be read: \(failure)")
        }
        var repetition: TaskRepetition
        do {
            repetition = try TaskRepetition(task, stored: stored, original: sources.original, moments: moments)
        } catch {
            guard !stage.isOver else { return .refused(ActionRunner.text(error)) }
            if let reason = refusal(ofLost: task, name: task.name ?? "", stored: stored) { return .refused(reason) }
            let willBeReported = monitor.ranOnChard(task) && monitor.celery.configuration.store.url != nil
            return .refused(willBeReported ? RetryPlan.notReportedYet : ActionRunner.text(error))
        }
        repetition.mark = sources.mark

        let unseen = (stage == .removed ? [task.id] : []) + unseenRetries
        let hasRetryVanished = retryStage == .vanished
        if stage.isOver {
            let warning = Self.warning(aboutEnded: task, moments: moments, hasRetryVanished: hasRetryVanished)
            return .copy(repetition, warning: warning, unseen: unseen)
        }

        // Only a lost task gets this far without having ended.
        if let reason = refusal(ofLost: task, name: repetition.name, stored: stored) { return .refused(reason) }
        let warning = Self.warning(aboutLost: task, hasRetryVanished: hasRetryVanished)
        return .copy(repetition, warning: warning, unseen: unseen)
    }

    private static func warning(
        aboutEnded task: TaskRecord,
        moments: [TaskMoment],
        hasRetryVanished: Bool
    ) -> RetryPlan.Warning? {
        if task.mayOutliveRevocation(moments) { return .revokedWhileRunning }
        return hasRetryVanished ? .retryVanished : nil
    }

    private static func warning(aboutLost task: TaskRecord, hasRetryVanished: Bool) -> RetryPlan.Warning {
        if task.lost == nil { return .outcomeUnknown(hasRetryVanished: hasRetryVanished) }
        return .workerDied(hasRetryVanished: hasRetryVanished)
    }

    /// Why the task's own message forbids a retry, or nil if the task has ended or is lost.
    private func refusal(of task: TaskRecord, in stage: RetryStage) -> String? {
        switch stage {
        case .removed, .vanished, .ended, .redone: nil
        case .requeued: RetryPlan.requeued
        case .revoked: RetryPlan.revoked
        case .unfinished where task.isOrphaned && task.state == "STARTED": nil
        case .unfinished where task.isOrphaned && task.state == "RECEIVED": monitor.redeliveryRefusal(for: task)
        case .unfinished: RetryPlan.unfinished
        }
    }

    /// Why an earlier retry forbids another one, or nil if it is over.
    private func refusal(afterRetry retry: Repetition?, in stage: RetryStage) -> String? {
        switch stage {
        case .removed, .vanished, .ended, .redone:
            return nil
        case .revoked:
            return RetryPlan.revokedRetry
        case .unfinished, .requeued:
            guard let retry, !retry.isConfirmed else { return RetryPlan.underWay }
            return Format.now - retry.time >= Self.confirmationSeconds ? RetryPlan.unconfirmed : RetryPlan.underWay
        }
    }

    /// Why a lost task runs again without a retry, or nil if nothing suggests that it does.
    private func refusal(ofLost task: TaskRecord, name: String, stored: ResultMeta?) -> String? {
        let isSentAgain = (task.sent ?? 0) > (task.started ?? 0) + Self.clockTolerance
        if stored?.status == .retry || isSentAgain { return RetryPlan.sentAgain }
        // For a task that is marked as lost, the current setting says nothing: the app may have turned `acks_late` on
        // since.
        if task.lost == nil, monitor.catalog.acksLate(name) == true { return monitor.redeliveryRefusal(for: task) }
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
        let subject = try await RetrySubject(id: id, monitor: monitor)
        let task = subject.task
        let stored = subject.stored
        let earlier = try await monitor.history.repetitions(of: [id])[id] ?? []
        if isFirst, earlier.contains(where: \.isConfirmed) { throw PageError.badRequest(RetryPlan.repeated) }

        // An unconfirmed retry that has arrived after all only needs to be confirmed.
        if let last = earlier.last, !last.isConfirmed, await hasArrived(last.newID) {
            try await monitor.history.amend(last, of: id, newID: last.newID)
            return .copied(name: task.name ?? id, id: last.newID)
        }

        switch await plan(for: task, stored: stored, earlier: earlier, failure: subject.storedFailure) {
        case .refused(let reason): throw PageError.badRequest(reason)
        case .step(let process, let step):
            try await steps.retry(process, by: identity.name)
            return .step(step, process: process)
        case .copy(var repetition, let warning, let unseen):
            try consent.expectCovers(warning, for: subject, hasUnseen: !unseen.isEmpty)
            try await verifier.expectNotHeld(unseen)
            if let warning, warning.isOutcomeInDoubt {
                try await verifier.expectStopped(task, name: repetition.name, isStopConfirmed: consent.isStopped)
            } else {
                try await verifier.expectNotRunning(task)
            }

            let queueName =
                if let queue { queue } else { try await monitor.retryQueue(of: task, stored, waits: true).name(choice) }
            try await monitor.expectQueue(queueName)
            repetition.queue = queueName
            let newID = try await repetition.send(monitor, as: identity, after: earlier)
            return .copied(name: repetition.name, id: newID)
        }
    }

    /// Whether a worker has reported the task, or has stored its state.
    private func hasArrived(_ id: String) async -> Bool {
        if (try? await monitor.history.task(id))?.worker != nil { return true }
        guard let stored = try? await monitor.storedResult(id) else { return false }
        return stored.status != .revoked
    }
}

extension TaskRetries.Consent {
    /// - Throws: `PageError.badRequest` unless the operator has confirmed the warning, or if they took a task that has
    ///   succeeded to be lost or revoked.
    fileprivate func expectCovers(_ warning: RetryPlan.Warning?, for subject: RetrySubject, hasUnseen: Bool) throws {
        if let warning, !confirms(warning) {
            throw PageError.badRequest("\(warning.text) To retry it anyway, confirm on its page (lost=yes in the API).")
        }

        guard subject.hasSucceeded, warning != .retryVanished else { return }
        if isLost || wasLost { throw PageError.badRequest("It is no longer lost: it has succeeded.") }
        if isRevoked, !hasUnseen { throw PageError.badRequest("It is no longer revoked: it has succeeded.") }
    }

    private func confirms(_ warning: RetryPlan.Warning) -> Bool {
        isLost || (isChosen && warning == .workerDied(hasRetryVanished: false))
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
