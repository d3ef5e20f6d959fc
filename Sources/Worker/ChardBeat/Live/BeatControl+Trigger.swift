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

        if entry.overlap != .allow {
            try await admitTriggeredRun(id, of: entry, force: force, waiting: waiting)
        }

        let sentID = try await sendAdmitted(entry, at: now, id: id, isAgain: false, isBackfill: false)
        try await store.note(now, id: sentID, of: name)
        return sentID
    }

    /// Makes a run the current one. Each unfinished run in its way is ignored, stopped, waited for or reported.
    private func admitTriggeredRun(
        _ id: String,
        of entry: BeatEntry,
        force: Bool,
        waiting: ((BeatBlocker) -> Void)?
    ) async throws {
        var replacedID: String?
        while let other = try await overlaps.admit(sender.run(id, of: entry), of: entry, replacing: replacedID) {
            if force {
                replacedID = other.id
            } else if entry.overlap == .replace {
                try await sender.stop(other, of: entry)
                replacedID = other.id
            } else if entry.overlap == .queue, let waiting {
                try await waitForEnd(of: other, entry: entry, waiting: waiting)
            } else if let confirmed = try await confirmCurrentRun(of: entry) {
                throw CeleryError.notRunning(
                    """
                    \(entry.name) was not sent, because it has overlap: \(entry.overlap.rawValue) and its \
                    \(BeatBlocker(confirmed)). Wait for that run, or use `chard beat trigger --force`
                    """
                )
            }
        }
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
    func waitForEnd(of run: CurrentRun, entry: BeatEntry, waiting: (BeatBlocker) -> Void) async throws {
        waiting(BeatBlocker(run))
        while try await overlaps.refresh(entry)?.id == run.id, try await !overlaps.finder.hasResult(run.id) {
            try await celery.clock.sleep(for: Self.searchInterval)
        }
    }

    /// Searches for the current run until it is found, or returns nil if it no longer exists.
    private func confirmCurrentRun(of entry: BeatEntry) async throws -> CurrentRun? {
        while let run = try await overlaps.refresh(entry) {
            guard run.state == .missing else { return run }
            try await celery.clock.sleep(for: Self.searchInterval)
        }
        return nil
    }
}
