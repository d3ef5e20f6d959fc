import CeleryProtocol

/// Runs that are sent outside the schedule. They follow the entry's `overlap` setting.
extension BeatControl {
    var overlaps: OverlapGuard { OverlapGuard(store: store, sender: sender) }

    /// Sends the task of an entry now. Its schedule does not change.
    ///
    /// If the previous run has not finished, `overlap: replace` stops it, and `skip` and `queue` throw.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - force: Sends the task even if the previous run has not finished, and lets that run continue.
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
            } else if let other = try await confirmed(entry) {
                throw CeleryError.notRunning(
                    """
                    \(name) was not sent, because it has overlap: \(entry.overlap.rawValue) and its \
                    \(BeatBlocker(other)). Wait for that run, or use `chard beat trigger --force`
                    """
                )
            }
        }
        let sent = try await sendAdmitted(entry, at: now, id: id, isAgain: false, isBackfill: false)
        try await store.note(now, id: sent, of: name)
        return sent
    }

    /// Sends a run that has its turn, and gives the turn back if that fails.
    func sendAdmitted(
        _ entry: BeatEntry,
        at time: Timestamp,
        id: String,
        isAgain: Bool,
        isBackfill: Bool
    ) async throws -> String {
        do {
            let sent = try await sender.send(entry, at: time, id: id, isAgain: isAgain, isBackfill: isBackfill)
            try await overlaps.correct(id, of: entry, to: sent)
            return sent
        } catch {
            try? await overlaps.correct(id, of: entry, to: nil)
            throw error
        }
    }

    /// Returns when the run is no longer the unfinished current one. It searches itself, since no beat may be running.
    func waitForEnd(of run: CurrentRun, _ entry: BeatEntry, _ waiting: (BeatBlocker) -> Void) async throws {
        waiting(BeatBlocker(run))
        while try await overlaps.refresh(entry)?.id == run.id, try await !overlaps.finder.hasResult(run.id) {
            try await celery.clock.sleep(for: .milliseconds(200))
        }
    }

    /// The current run, unless a search shows that it no longer exists.
    private func confirmed(_ entry: BeatEntry) async throws -> CurrentRun? {
        while let run = try await overlaps.refresh(entry) {
            guard run.state == .missing else { return run }
            try await celery.clock.sleep(for: .milliseconds(200))
        }
        return nil
    }
}
