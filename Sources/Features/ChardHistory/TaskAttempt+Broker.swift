import ChardMonitorModel

extension [TaskAttempt] {
    /// Extends the first attempt's wait by its time in the broker, or marks that this time is unknown.
    ///
    /// - Parameter sent: The time of the task's first `task-sent` event.
    func withBrokerTime(of task: TaskRecord, sent: Double?) -> [TaskAttempt] {
        guard let first else { return self }
        // A producer reports a message after it has sent it, so the event can be slightly later than the start.
        let isSendTimeMissing = sent.map { sent in sent - 1 > first.started ?? sent } ?? true
        guard isSendTimeMissing else { return self }

        var attempts = self
        if let seconds = task.queueTime, let started = first.started, started == task.started {
            attempts[0].queued = Swift.min(first.queued, started - seconds)
        } else {
            attempts[0].omitsBroker = true
        }
        return attempts
    }
}
