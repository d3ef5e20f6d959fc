import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardMonitorModel

/// What the servers have for the retry of a task, besides its result.
struct RetrySources: Sendable {
    /// The seconds by which the clocks of two workers may differ.
    private static let clockTolerance = 1.0
    /// The seconds for which a reading of dead letters is good enough.
    private static let maxSnapshotAge = 5.0

    /// Nil if no worker has kept the message of the task's last run.
    let original: OriginalMessage?
    let mark: ResendMarks.Mark?

    init(of task: TaskRecord, _ monitor: Monitor) async throws {
        let celery = monitor.celery
        let (kept, mark) = try await monitor.ask(.redis) {
            (try await celery.failedMessages?.message(of: task.id), try await celery.resendMarks?.mark(of: task.id))
        }
        self.mark = mark

        // An older message is that of another task with the same ID.
        let earliest = (task.started ?? 0) - Self.clockTolerance
        if let (batch, time) = kept, time >= earliest, let delivery = batch.deliveries.first {
            let message = DeadMessage(batch, delivery, queue: "", envelopes: celery.envelopes)
            original = try OriginalMessage(
                message,
                body: Array(batch.bytes[delivery.body]),
                envelopes: celery.envelopes
            )
        } else {
            original = try await Self.deadLetter(ofLost: task, since: earliest, monitor)
        }
    }

    /// A lost task that stores no result has only its dead letter.
    private static func deadLetter(
        ofLost task: TaskRecord,
        since earliest: Double,
        _ monitor: Monitor
    ) async throws -> OriginalMessage? {
        guard task.exception?.hasPrefix("WorkerLostError") == true, let source = task.queue else { return nil }
        let queue = monitor.celery.configuration.catalogue.queue(named: source).deadLetterQueue
        guard try await monitor.broker.status(queue)?.messages ?? 0 > 0 else { return nil }

        let letters = try await monitor.deadLetters.snapshot(of: queue, age: maxSnapshotAge).letters
        let letter = letters.last { $0.taskID == task.id && $0.reason == "worker-lost" && $0.time ?? 0 >= earliest }
        guard let letter, let body = try await monitor.deadLetters.wholeBody(letter.key, in: queue) else { return nil }
        return try OriginalMessage(letter, body: body, envelopes: monitor.celery.envelopes)
    }

    /// The last retry or requeue. The history lacks those of `chard dead requeue`.
    func lastRepetition(of task: TaskRecord, among known: [Repetition]) -> Repetition? {
        guard let mark, mark.kind == .requeue, mark.time > known.last?.time ?? 0 else { return known.last }
        return Repetition(newID: task.id, who: "", time: mark.time)
    }
}
