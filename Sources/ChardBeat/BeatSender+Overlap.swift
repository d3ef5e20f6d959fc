import CeleryProtocol

extension BeatSender {
    /// Whether the run of that time has not ended: its task waits or runs.
    ///
    /// One whose result would be forgotten by now counts as ended.
    ///
    /// - Throws: What Redis says when it does not answer.
    func isUnderWay(_ entry: BeatEntry, at time: Timestamp, now: Timestamp) async throws -> Bool {
        guard let results = celery.results else { return false }
        if let expires = celery.configuration.resultBackend.expires, time.advanced(by: expires) < now { return false }
        return try await results.meta(of: id(of: entry.name, at: time))?.status.isReady != true
    }

    /// Keeps the run of that time from going on, or from beginning.
    func stop(_ entry: BeatEntry, at time: Timestamp) async throws {
        let run = id(of: entry.name, at: time)
        // A durable process outlives the task that started it.
        guard !["chard.process.start", "chard.process.run"].contains(entry.task) else {
            let reason = "replaced by the next run of the schedule \(entry.name)"
            _ = try await celery.send("chard.process.cancel", args: [.string(run), .string(reason)])
            return
        }
        try await celery.control.revoke(run, terminate: true)
    }
}
