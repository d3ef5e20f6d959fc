import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import ChardStores

/// Whether a task's message can still run, which decides whether a retry could run the task twice.
enum RetryStage {
    /// The task is queued or running, or nothing proves that it is not.
    case unfinished
    /// A worker has returned the message to the broker.
    case requeued
    /// The task is revoked, but no worker has discarded the message yet. It runs if the revocation expires.
    case revoked
    /// The task is revoked, and the message is no longer in its queue.
    case removed
    /// No worker has started the task, and the message is not in its queue.
    case vanished
    case ended
    /// A retry of the task has succeeded.
    case redone

    /// Whether the broker will not deliver the message again.
    var isOver: Bool {
        switch self {
        case .unfinished, .requeued, .revoked: false
        case .removed, .vanished, .ended, .redone: true
        }
    }
}

/// Finds the stage of a task or of its retries, from the history, the result backend and the broker's queues.
struct RetryStageFinder: Sendable {
    /// At most this many retries of retries are followed to find one that is still under way.
    private static let maxGenerations = 20
    /// A retry that is younger than this many seconds counts as under way, because the second click of a double click
    /// may reach another monitor.
    private static let doubleClickSeconds = 1.0
    /// The seconds by which a stored result may precede the events of its run.
    private static let clockTolerance = 1.0

    /// What the history and the result backend know about one retry.
    private struct Generation {
        /// The retry, or nil if no event has mentioned it.
        var record: TaskRecord?
        var stage: RetryStage
        /// The last retry of this retry, if any.
        var next: Repetition?

        /// Whether it needs no waiting for. A lost retry may still run, but counts as ended once it has been retried.
        var isSettled: Bool {
            let isLost = record?.isOrphaned ?? false
            return stage.isOver || (isLost && next != nil)
        }
    }

    let monitor: Monitor
    let snapshot: @Sendable () -> BrokerPicture

    /// - Parameter record: The task, or nil if no event has mentioned it yet.
    func stage(id: String, record: TaskRecord?, stored: ResultMeta?) async -> RetryStage {
        let stage = await reportedStage(id: id, record: record, stored: stored)
        if stage == .revoked, let record, !monitor.mayBeQueued(record, in: snapshot()) { return .removed }
        return stage
    }

    /// The least advanced stage of a task's last retry and of the retries of that. Without a retry, it is `ended`.
    ///
    /// - Returns: The stage, and the IDs of the retries that have left their queue without an event.
    func stage(ofRetry repetition: Repetition?, of task: TaskRecord) async -> (RetryStage, unseen: [String]) {
        var next = repetition
        var parent = task
        var leastAdvanced = RetryStage.ended
        var unseen: [String] = []

        for _ in 0..<Self.maxGenerations {
            guard let repetition = next else { break }
            if Format.now - repetition.time < Self.doubleClickSeconds { return (.unfinished, []) }

            let id = repetition.newID
            // A retry with the same ID is a requeued dead letter.
            if id == parent.id {
                guard (parent.ended ?? 0) < repetition.time else { return (leastAdvanced, unseen) }
                return (await stage(id: id, record: nil, stored: nil), unseen)
            }

            let generation = await readGeneration(of: repetition)
            guard generation.isSettled else { return (generation.stage, []) }
            if generation.stage == .redone, leastAdvanced == .ended { leastAdvanced = .redone }
            if generation.stage == .vanished { leastAdvanced = .vanished }
            if generation.stage == .removed || generation.stage == .vanished { unseen.append(id) }

            guard let record = generation.record else { break }
            parent = record
            next = generation.next
        }
        return (leastAdvanced, unseen)
    }

    private func readGeneration(of repetition: Repetition) async -> Generation {
        let id = repetition.newID
        let record = try? await monitor.history.task(id)
        let hasEnded = record?.isEnded ?? false
        let stored = hasEnded ? nil : try? await monitor.storedResult(id)
        let next = try? await monitor.history.repetitions(of: [id])[id]?.last
        let stage = await stage(of: repetition, record: record, stored: stored)
        let hasSucceeded = record?.state == "SUCCESS" || stored?.status == .success
        return Generation(record: record, stage: stage == .ended && hasSucceeded ? .redone : stage, next: next)
    }

    /// The stage of one retry, for which there may be no events at all.
    private func stage(of repetition: Repetition, record: TaskRecord?, stored: ResultMeta?) async -> RetryStage {
        var task = record ?? TaskRecord(id: repetition.newID, timestamp: repetition.time)
        if !task.knowsQueue, let queue = repetition.queue {
            task.queue = queue
            task.isQueueTold = true
        }

        let stage = await stage(id: repetition.newID, record: task, stored: stored)
        let hasNoTrace = task.started == nil && stored == nil
        if stage == .unfinished, hasNoTrace, !monitor.mayBeQueued(task, in: snapshot()) { return .vanished }
        return stage
    }

    /// The stage by events, the stored result and revocations, without a look at the broker's queues.
    private func reportedStage(id: String, record: TaskRecord?, stored: ResultMeta?) async -> RetryStage {
        guard let moments = try? await monitor.history.moments(id) else { return .unfinished }
        let isRequeued = record?.isRequeued(moments) ?? false
        let hasEnded = record?.isEnded ?? false
        if let record, hasEnded, !record.isRunningAgain, !isRequeued {
            return record.isRevokedOnlyInBackend(moments) ? .revoked : .ended
        }

        // The monitor may have missed the task's last event.
        if !hasEnded, let stored, Self.provesEnd(stored, of: record, isRequeued: isRequeued) { return .ended }

        let pending: RetryStage = isRequeued ? .requeued : .unfinished
        // A revoked task does not start, but one that is running continues.
        guard record?.state != "STARTED" else { return pending }
        if stored?.status == .revoked { return .revoked }
        let isRevoked = try? await monitor.ask(.redis) { [monitor] in try await monitor.celery.isRevoked(id) }
        return isRevoked == true ? .revoked : pending
    }

    private static func provesEnd(_ stored: ResultMeta, of record: TaskRecord?, isRequeued: Bool) -> Bool {
        guard stored.status == .success || (stored.status == .failure && !isRequeued) else { return false }
        // An older result is from an earlier run with this ID.
        let lastBegan = max(record?.started ?? 0, record?.received ?? 0)
        return (stored.doneAt?.secondsSince1970 ?? .infinity) >= lastBegan - clockTolerance
    }
}
