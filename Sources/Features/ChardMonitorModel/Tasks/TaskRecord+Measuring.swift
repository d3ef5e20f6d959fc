import CeleryProtocol

/// What a record keeps about its last run: the resources that it used, and how long it waited.
extension TaskRecord {
    /// What an event has added, so that each run is counted once.
    package struct Measured {
        package var usage: RunUsage?
        package var queueTime: Double?

        package init() {}
    }

    /// A clock that differs from the monitor's by more seconds is not compared with another one. Celery warns at the
    /// same limit (`HEARTBEAT_DRIFT_MAX`).
    private static let maxDrift = 16.0
    /// A producer reports a message after it has sent it, so a task can seem to start slightly earlier.
    private static let maxSendDelay = 1.0

    /// Updates the usage and the queue time from an event, which `merge` must have applied first.
    ///
    /// - Parameters:
    ///   - earlierStart: `started` before the event was merged.
    ///   - now: When the event arrived, by the monitor's clock.
    package mutating func measure(_ event: TaskEventReading, earlierStart: Double?, now: Double) -> Measured {
        var measured = Measured()
        switch event.subject {
        case "sent":
            measured.queueTime = measureSend(event, now: now)
        case "started":
            measured.queueTime = measureStart(event, earlierStart: earlierStart, now: now)
        case "succeeded", "failed", "retried", "rejected", "revoked":
            measured.usage = measureEnd(event)
        default:
            break
        }
        return measured
    }

    /// Returns the queue time if only this event makes it known. A producer's event can arrive after the worker's.
    private mutating func measureSend(_ event: TaskEventReading, now: Double) -> Double? {
        guard sent == event.timestamp else { return nil }
        sentAttempt = Self.isInSync(event.timestamp, now: now) ? event.integer("retries") ?? 0 : nil

        guard queueTime == nil, Self.isInSync(started ?? 0, now: now) else { return nil }
        queueTime = timeSinceSent
        return queueTime
    }

    /// Returns the queue time of the run that the event starts.
    private mutating func measureStart(_ event: TaskEventReading, earlierStart: Double?, now: Double) -> Double? {
        let reported = event.seconds("queue_time")
        guard started == event.timestamp else { return reported }

        // A message that is delivered again did not wait during its earlier run.
        let isFirstDelivery = (earlierStart ?? 0) < (sent ?? 0)
        if !Self.isInSync(event.timestamp, now: now) || (!isFirstDelivery && sent != nil) { sentAttempt = nil }

        queueTime = reported ?? timeSinceSent
        if event.timestamp > max(ended ?? 0, retried ?? 0) { usage = nil }
        return queueTime
    }

    /// Returns the run's usage, unless it is already recorded. One run can end with two events, such as `task-failed`
    /// and `task-rejected`.
    private mutating func measureEnd(_ event: TaskEventReading) -> RunUsage? {
        guard let reported = RunUsage(event.fields), reported != usage else { return nil }
        if event.timestamp >= (started ?? 0) { usage = reported }
        return reported
    }

    private static func isInSync(_ time: Double, now: Double) -> Bool { abs(time - now) <= maxDrift }

    /// Seconds from when the worker received the last attempt, or from its ETA, until it started.
    package var waitInWorker: Double? {
        guard let received, let started, started >= received else { return nil }
        return max(0, started - max(received, dueTime ?? 0))
    }

    private var dueTime: Double? { eta.flatMap(Timestamp.init(iso:))?.secondsSince1970 }

    /// The seconds from sent or due to started. It is nil unless the newest `task-sent` event and the newest start
    /// belong to the same attempt.
    private var timeSinceSent: Double? {
        guard sentAttempt == retries, let sent, let started, let inWorker = waitInWorker,
            started - sent > -Self.maxSendDelay
        else { return nil }
        return max(inWorker, started - max(sent, dueTime ?? 0))
    }
}
