import CeleryProtocol

extension BeatSender {
    /// The record of a run that is about to be sent.
    func run(_ id: String, of entry: BeatEntry, sent: Timestamp? = nil) -> CurrentRun {
        let options = entry.options
        let sent = sent ?? now
        let queue = try? celery.configuration.catalogue.destination(
            ofTask: entry.task,
            queue: options.queue,
            agent: options.agentID,
            headers: options.headers,
            kwargs: entry.kwargs
        )
        return CurrentRun(
            id: id,
            queue: queue ?? celery.configuration.catalogue.queue(forTask: entry.task).name,
            sent: sent.secondsSince1970,
            eta: options.countdown.map { sent.advanced(by: $0).secondsSince1970 },
            expires: options.expires.map { sent.advanced(by: $0).secondsSince1970 }
        )
    }

    /// Stops a run, or keeps it from starting.
    func stop(_ run: CurrentRun, of entry: BeatEntry) async throws {
        // A durable process outlives the task that started it.
        guard !entry.startsProcess else {
            let reason = "replaced by the next run of the schedule \(entry.name)"
            _ = try await celery.send("chard.process.cancel", args: [.string(run.id), .string(reason)])
            return
        }
        try await celery.control.revoke(run.id, terminate: true)
    }
}

extension BeatEntry {
    /// Whether the entry's task starts a durable process.
    var startsProcess: Bool { ["chard.process.start", "chard.process.run"].contains(task) }
}
