import CeleryProtocol

/// Runs that are sent outside the schedule. They follow the entry's `overlap` setting.
extension BeatControl {
    /// The time between two searches for an unfinished run.
    private static let searchInterval = Duration.milliseconds(200)

    var overlaps: OverlapGuard { OverlapGuard(store: store, sender: sender) }

    /// Sends the task of an entry now. Its schedule does not change.
    ///
    /// If the previous run has not finished, `overlap: replace` stops it, and `skip` and `queue` throw.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - force: Whether to send the task even if the previous run has not finished, and to let that run continue.
    ///   - waiting: If set, `overlap: queue` waits for the previous run, and calls this when the wait begins.
    /// - Returns: The task's ID.
    /// - Throws: `CeleryError` for an unknown entry or an unfinished run, and errors of Redis and the broker.
    public func trigger(
        _ name: String,
        force: Bool = false,
        waiting: ((BeatBlocker) -> Void)? = nil
    ) async throws -> String {
        let entry = try await entry(name)
        let now = sender.now
        let id = sender.id(of: name, at: now)

        var replaced: String?
        while entry.overlap != .allow,
            let other = try await overlaps.admit(sender.run(id, of: entry), of: entry, replacing: replaced)
        {
            if force || entry.overlap == .replace {
                if !force { try await sender.stop(other, of: entry) }
                replaced = other.id
            } else if entry.overlap == .queue, let waiting {
                try await waitForEnd(of: other, entry, waiting)
            } else if let other = try await confirmedRun(entry) {
                throw CeleryError.notRunning(
                    """
                    \(name) was not sent, because it has overlap: \(entry.overlap.rawValue) and its \
                    \(BeatBlocker(other)). Wait for that run, or use `chard beat trigger --force`
                    """
                )
            }
        }

        let sentID = try await sendAdmitted(entry, at: now, id: id, isAgain: false, isBackfill: false)
        try await store.note(now, id: sentID, of: name)
        return sentID
    }

    /// Sends a run that has been admitted as the current one. If sending fails, the run is marked as ended.
    ///
    /// - Returns: The ID under which the task was sent.
    func sendAdmitted(
        _ entry: BeatEntry,
        at time: Timestamp,
        id: String,
        isAgain: Bool,
        isBackfill: Bool
    ) async throws -> String {
        do {
            let sentID = try await sender.send(entry, at: time, id: id, isAgain: isAgain, isBackfill: isBackfill)
            try await overlaps.correct(id, of: entry, to: sentID)
            return sentID
        } catch {
            try? await overlaps.correct(id, of: entry, to: nil)
            throw error
        }
    }

    /// Returns when the run is no longer the unfinished current one. It does the searches itself, since no beat may be
    /// running.
    func waitForEnd(of run: CurrentRun, _ entry: BeatEntry, _ waiting: (BeatBlocker) -> Void) async throws {
        waiting(BeatBlocker(run))
        while try await overlaps.refresh(entry)?.id == run.id, try await !overlaps.finder.hasResult(run.id) {
            try await celery.clock.sleep(for: Self.searchInterval)
        }
    }

    /// The current run, unless a search shows that it no longer exists.
    private func confirmedRun(_ entry: BeatEntry) async throws -> CurrentRun? {
        while let run = try await overlaps.refresh(entry) {
            guard run.state == .missing else { return run }
            try await celery.clock.sleep(for: Self.searchInterval)
        }
        return nil
    }
}
