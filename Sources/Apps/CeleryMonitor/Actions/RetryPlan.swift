import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardHistory
import ChardMonitorModel
import ChardStores
import ProcessEngine

/// Whether and how a task can be retried.
enum RetryPlan: Sendable {
    /// As a new task. The operator must confirm a `warning` that it may have run. No worker may hold the tasks in
    /// `unseen`, whose messages have left their queue without an event.
    case copy(TaskRepetition, warning: String?, unseen: [String])
    /// Through its durable process.
    case step(process: String, step: String)
    case refused(String)

    static let unfinished = "It has not finished, so a retry could run it twice."
    static let underWay = "A retry of it is already under way."
    static let repeated = "Already retried. Select a task to retry it again."
    static let unreported = "The monitor can only retry tasks for which it has received events."
    static let requeued = "Its message was requeued, so it runs again without a retry."
    static let sentAgain = "It may have sent its next attempt or a replacement, which runs without a retry."
    static let revoked = "It was revoked, but its message may still be in the broker. \(forgotten)"
    static let revokedRetry = "An earlier retry was revoked, but its message may still be in the broker. \(forgotten)"
    private static let forgotten =
        "Revocations expire, so a retry could run it twice. Retry it when a worker has discarded the message, or when "
        + "it is due and its queue is empty. \(blindSpot)"
    private static let blindSpot = "On RabbitMQ, the monitor needs management.url to see every queue."
    static let unconfirmed =
        "An earlier retry was not confirmed, and may be in the broker. Try again when its queue has been empty for some "
        + "seconds. \(blindSpot)"
    static let vanished =
        "An earlier retry is not in its queue, and no worker has reported it. It never arrived, was purged, or has run "
        + "while the monitor received no events."
    static let died =
        "It may have done part of its work. If its worker was cut off from the broker before it ended, it may have finished."
    static let lost =
        "No worker has reported its outcome. It may have run, or have been replaced by a task that is still queued. "
        + "With acks_late, the broker delivers it again."

    /// The refusal for a task whose lost worker has not acknowledged its message.
    ///
    /// - Parameter timeout: The seconds of `visibility_timeout`, if the message returns only after that.
    static func redelivery(of task: TaskRecord, timeout: Double?, now: Double) -> String {
        let cause =
            task.state == "STARTED"
            ? "It uses acks_late, so the broker delivers it again unless it has finished."
            : "No start was reported. Unless it has run, the broker delivers it again."
        var time = "as soon as its worker's lost connection is detected"
        if let timeout {
            let due = (task.received ?? task.timestamp) + timeout
            time =
                "after visibility_timeout (\(Format.duration(timeout)) in the monitor's settings), which "
                + (due > now + 1 ? "ends \(Format.ago(now - due))" : "has ended") + ", while a worker is running"
        }
        return "\(cause) That happens \(time). Wait for it: a new task could run the work twice, even if you revoke "
            + "this one."
    }
}

/// Decides about retries and carries them out. Use one for all tasks of a request.
struct TaskRetries: Sendable {
    /// What the operator has confirmed about a task whose outcome is unknown.
    struct Consent: Sendable {
        /// The task may have run.
        var isLost = false
        /// The operator has marked it, or has asked for the lost tasks. It may then be one of those.
        var isChosen = false
        /// It was selected from the lost tasks, so it must not have succeeded.
        var wasLost = false
        /// Its worker has stopped.
        var isStopped = false
        /// The task was revoked, so it must not have succeeded.
        var isRevoked = false

        /// For the audit log.
        var details: String { isStopped ? "confirmed that its worker has stopped" : "" }
    }

    /// Whether a task's message can still run.
    private enum Stage {
        case unfinished
        case requeued
        /// No worker has discarded the message yet, so it runs if the revocation is forgotten.
        case revoked
        /// It was revoked, and its message is no longer in its queue.
        case removed
        /// No worker has started it, and its message is not in its queue.
        case vanished
        case ended

        var isOver: Bool { [.removed, .vanished, .ended].contains(self) }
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

    /// Retries of retries that are followed to find one that is still under way.
    private static let maxGenerations = 20

    private let monitor: Monitor
    private var steps: StepRetries
    /// The tasks of the request, about which the workers are asked together.
    private let ids: [String]
    private var check: (replies: RetryCheck, asksAll: Bool, time: ContinuousClock.Instant)?
    private var registered: RegisteredNames?
    private let picture: @Sendable () -> BrokerPicture

    init(_ monitor: Monitor, ids: [String] = [], picture: BrokerPicture? = nil) {
        self.monitor = monitor
        self.ids = ids
        self.picture = { picture ?? monitor.broker.picture }
        steps = StepRetries(monitor.processes) { id in
            try await monitor.ask(.processes) { try await monitor.processes?.process(id) }
        }
    }

    /// Asks no workers. `retry` does that.
    ///
    /// - Parameter failure: Why its stored result cannot be read.
    mutating func plan(
        for task: TaskRecord,
        stored: ResultMeta?,
        earlier: [Repetition],
        failure: String? = nil
    ) async -> RetryPlan {
        let moments: [TaskMoment]
        do { moments = try await monitor.history.moments(task.id) } catch { return .refused(ActionRunner.text(error)) }
        let own = await stage(task.id, task, stored)
        let isLost = !own.isOver && task.state == "STARTED" && task.isOrphaned
        if own == .requeued { return .refused(RetryPlan.requeued) }
        if own == .revoked { return .refused(RetryPlan.revoked) }
        guard own.isOver || isLost else {
            return .refused(task.isOrphaned && task.state == "RECEIVED" ? redelivery(of: task) : RetryPlan.unfinished)
        }
        switch await steps.standing(of: task) {
        case .retryable(let process, let step): return .step(process: process, step: step)
        case .awaited: return .refused("Its process is still waiting for it. Use the page of the process.")
        case .refused(let reason): return .refused(reason)
        case nil: break
        }
        let (retry, unseenRetries) = await stage(ofRetry: earlier.last, of: task)
        if retry == .revoked { return .refused(RetryPlan.revokedRetry) }
        guard retry.isOver else {
            let isUnconfirmed = earlier.last.map { !$0.isConfirmed && Format.now - $0.time >= 1 } ?? false
            return .refused(isUnconfirmed ? RetryPlan.unconfirmed : RetryPlan.underWay)
        }
        // The event has only a text for display, which may differ from the stored arguments.
        if let failure, monitor.celery.configuration.resultBackend.extended {
            return .refused("Its arguments are in its stored result, which cannot be read: \(failure)")
        }
        let unseen = (own == .removed ? [task.id] : []) + unseenRetries
        let vanished = retry == .vanished ? RetryPlan.vanished : nil
        do {
            let repetition = try TaskRepetition(task, stored: stored, moments: moments)
            if !isKnown(repetition), task.started != nil,
                task.worker.flatMap({ monitor.catalog.isRegistered(repetition.name, on: $0) }) == false
            {
                return .refused(repetition.unknownName)
            }
            guard isLost else {
                let warning = "It was revoked after it had started, which does not stop it. It may have finished."
                return .copy(
                    repetition,
                    warning: task.mayOutliveRevocation(moments) ? warning : vanished,
                    unseen: unseen
                )
            }
            if stored?.status == .retry || task.sent ?? 0 > (task.started ?? 0) + 1 {
                return .refused(RetryPlan.sentAgain)
            }
            // The app may have turned acks_late on since the task was lost.
            if task.lost == nil, monitor.catalog.acksLate(repetition.name) == true {
                return .refused(redelivery(of: task))
            }
            let warning = [task.lost == nil ? RetryPlan.lost : RetryPlan.died, vanished].compactMap(\.self)
            return .copy(repetition, warning: warning.joined(separator: " "), unseen: unseen)
        } catch {
            return .refused(ActionRunner.text(error))
        }
    }

    /// - Parameters:
    ///   - queue: Where it must go.
    ///   - choice: Where it goes if its own queue is unknown.
    ///   - isFirst: Whether to skip it if it has been retried before.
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
        if let last = earlier.last, !last.isConfirmed, await hasArrived(last.newID) {
            try await monitor.history.amend(last, of: id, newID: last.newID)
            return .copied(name: task.name ?? id, id: last.newID)
        }
        switch await plan(for: task, stored: stored, earlier: earlier, failure: failure) {
        case .refused(let reason): throw PageError.badRequest(reason)
        case .step(let process, let step):
            try await steps.retry(process, by: identity.name)
            return .step(step, process: process)
        case .copy(_, let warning?, _) where !consent.isLost && !(consent.isChosen && warning == RetryPlan.died):
            throw PageError.badRequest("\(warning) To retry it anyway, confirm on its page (lost=yes in the API).")
        case .copy(var repetition, let warning, let unseen):
            if task.state == "SUCCESS" || stored?.status == .success, warning != RetryPlan.vanished {
                if consent.isLost || consent.wasLost {
                    throw PageError.badRequest("It is no longer lost: it has succeeded.")
                }
                if consent.isRevoked, unseen.isEmpty {
                    throw PageError.badRequest("It is no longer revoked: it has succeeded.")
                }
            }
            try await expectNotHeld(unseen)
            try await expectIdle(task, repetition, isInDoubt: warning != nil && warning != RetryPlan.vanished, consent)
            try await expectName(repetition, of: task)
            let name =
                if let queue { queue } else { try await monitor.retryQueue(of: task, stored, waits: true).name(choice) }
            try await monitor.expectQueue(name)
            repetition.queue = name
            return .copied(name: repetition.name, id: try await repetition.send(monitor, as: identity, after: earlier))
        }
    }

    /// - Returns: With `failure` if the result backend is unavailable.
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

    private mutating func askWorkers(all: Bool) async -> RetryCheck {
        if let check, .now - check.time <= .seconds(10), check.asksAll || !all { return check.replies }
        let replies = await monitor.checkRetries(of: ids, asksAll: all)
        check = (replies, all, .now)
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
        // It may have ended or started again while the workers were asked.
        let (current, stored, failure) = try await read(task.id)
        if let failure { throw PageError.badRequest("It may have finished, and its result cannot be read: \(failure)") }
        guard current == task, stored?.status != .success else {
            throw PageError.badRequest("Its state has just changed. Check it before you retry it.")
        }
    }

    /// - Throws: `PageError.badRequest` if its name may be a `shadow`.
    private mutating func expectName(_ repetition: TaskRepetition, of task: TaskRecord) async throws {
        // Chard's workers and senders would have reported another name.
        let isReported = task.sent != nil || task.worker.flatMap(monitor.fleet.worker)?.isChard == true
        if isKnown(repetition) || isReported { return }
        guard await registeredNames().names.contains(repetition.name) else {
            throw PageError.badRequest(repetition.unknownName)
        }
    }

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

    // MARK: States

    private func redelivery(of task: TaskRecord) -> String {
        let waitsLong = monitor.broker.redis != nil && task.worker.flatMap(monitor.fleet.worker)?.isChard != true
        let timeout = monitor.celery.configuration.broker.redis.visibilityTimeout / .seconds(1)
        return RetryPlan.redelivery(of: task, timeout: waitsLong ? timeout : nil, now: Format.now)
    }

    /// - Parameter task: nil if no event has mentioned it yet.
    private func stage(_ id: String, _ task: TaskRecord?, _ stored: ResultMeta?) async -> Stage {
        let stage = await reportedStage(id, task, stored)
        return stage == .revoked && task.map { !monitor.mayBeQueued($0, in: picture()) } == true ? .removed : stage
    }

    private func reportedStage(_ id: String, _ task: TaskRecord?, _ stored: ResultMeta?) async -> Stage {
        guard let moments = try? await monitor.history.moments(id) else { return .unfinished }
        let isRequeued = task?.isRequeued(moments) == true
        if let task, task.isEnded, !task.isRunningAgain, !isRequeued {
            return task.isRevokedOnlyInBackend(moments) ? .revoked : .ended
        }
        // The monitor may have missed its last event. An older result is from an earlier run with this ID.
        if task?.isEnded != true, stored?.status == .success || stored?.status == .failure && !isRequeued,
            stored?.doneAt?.secondsSince1970 ?? .infinity >= max(task?.started ?? 0, task?.received ?? 0) - 1
        {
            return .ended
        }
        let open = isRequeued ? Stage.requeued : .unfinished
        // A revoked task does not start, but one that is running continues.
        guard task?.state != "STARTED" else { return open }
        if stored?.status == .revoked { return .revoked }
        let isRevoked = try? await monitor.ask(.redis) { [monitor] in try await monitor.celery.isRevoked(id) }
        return isRevoked == true ? .revoked : open
    }

    /// The least advanced stage of the task's last retry and of the retries of that. Without a retry, `ended`.
    ///
    /// - Returns: Also the IDs of those that have left their queue without an event.
    private func stage(ofRetry repetition: Repetition?, of task: TaskRecord) async -> (Stage, unseen: [String]) {
        var next = repetition
        var parent = task
        var least = Stage.ended
        var unseen: [String] = []
        for _ in 0..<Self.maxGenerations {
            guard let repetition = next else { break }
            // The second click may reach another monitor.
            if Format.now - repetition.time < 1 { return (.unfinished, []) }
            let id = repetition.newID
            if id == parent.id {
                // Its dead letter was requeued.
                return (parent.ended ?? 0 < repetition.time ? await stage(id, nil, nil) : least, unseen)
            }
            let record = try? await monitor.history.task(id)
            let stored = record?.isEnded == true ? nil : try? await monitor.storedResult(id)
            next = try? await monitor.history.repetitions(of: [id])[id]?.last
            var message = record ?? TaskRecord(id: id, timestamp: repetition.time)
            if !message.knowsQueue, let queue = repetition.queue {
                message.queue = queue
                message.isQueueTold = true
            }
            var current = await stage(id, message, stored)
            if current == .unfinished, message.started == nil, stored == nil,
                !monitor.mayBeQueued(message, in: picture())
            {
                current = .vanished
                least = .vanished
            }
            // A lost retry may still run. It counts as ended once it has been retried itself.
            guard current.isOver || message.isOrphaned && next != nil else { return (current, []) }
            if current == .removed || current == .vanished { unseen.append(id) }
            guard let record else { break }
            parent = record
        }
        return (least, unseen)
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
