import CeleryProtocol
import ChardStores
import Logging

/// Admits an entry's runs one at a time, whether the scheduler, `trigger` or `backfill` sends them.
///
/// The store has one `CurrentRun` per entry. It changes only by compare-and-swap, so no lease is needed.
struct OverlapGuard: Sendable {
    /// A search that is scheduled more seconds ahead than this was scheduled by a clock that was ahead.
    private static let maxCheckDelay = 60.0

    let store: any BeatStore
    let sender: BeatSender
    var finder: RunFinder { RunFinder(celery: sender.celery) }

    /// Makes `run` the current run, unless another one is unfinished. It asks only Redis.
    ///
    /// - Parameter replaced: The ID of a run that does not count.
    /// - Returns: The unfinished run, or nil if `run` may be sent.
    func admit(_ run: CurrentRun, of entry: BeatEntry, replacing replaced: String? = nil) async throws -> CurrentRun? {
        while true {
            let text = try await store.currentRun(of: entry.name)
            if let other = try await unfinished(text), other.id != run.id, other.id != replaced { return other }
            guard try await store.swapCurrentRun(of: entry.name, from: text, to: run.text) else { continue }
            if let old = text.flatMap(CurrentRun.init), old.id != run.id {
                try await sender.celery.forgetWaitLocation(of: old.id)
            }
            return nil
        }
    }

    /// The stored run, unless it has ended or has a result.
    func unfinished(_ text: String?) async throws -> CurrentRun? {
        guard let run = text.flatMap(CurrentRun.init), run.state != .ended else { return nil }
        return try await finder.hasResult(run.id) ? nil : run
    }

    /// The run that keeps a due run of the entry from being sent, as it was last seen.
    func blocker(of entry: BeatEntry) async throws -> BeatBlocker? {
        guard entry.overlap != .allow, let run = try await unfinished(store.currentRun(of: entry.name)) else {
            return nil
        }
        // With `replace`, the due run stops the current one, unless that belongs to a backfill.
        if entry.overlap == .replace, !run.isBackfill { return nil }
        return BeatBlocker(run)
    }

    /// Searches for the current run if it is time to, and stores what was learned.
    ///
    /// - Returns: The run, unless it has ended.
    @discardableResult
    func refresh(_ entry: BeatEntry) async throws -> CurrentRun? {
        guard let text = try await store.currentRun(of: entry.name), let run = CurrentRun(text: text),
            run.state != .ended
        else { return nil }

        let now = sender.now.secondsSince1970
        guard run.nextCheck <= now || run.nextCheck > now + Self.maxCheckDelay else { return run }

        let checked = try await finder.check(run, of: entry)
        let isStored = try await store.swapCurrentRun(of: entry.name, from: text, to: checked.text)
        if isStored, checked.state == .ended, checked.misses >= CurrentRun.missesUntilEnded {
            sender.celery.logger.notice(
                "Scheduler: run \(run.id) of \(entry.name) has no result but no longer exists; it counts as finished"
            )
        }
        return checked.state == .ended ? nil : checked
    }

    /// Replaces the current run's ID if the task was sent under another one. If `actual` is nil, the task was not sent,
    /// and the run ends.
    func correct(_ id: String, of entry: BeatEntry, to actual: String?) async throws {
        guard id != actual else { return }
        while let text = try await store.currentRun(of: entry.name), var run = CurrentRun(text: text), run.id == id {
            if let actual {
                run.id = actual
            } else {
                run.state = .ended
            }
            if try await store.swapCurrentRun(of: entry.name, from: text, to: run.text) { return }
        }
    }

    /// Brings the stored run in line with the entry's `overlap` setting.
    ///
    /// It starts to track a run that was sent while overlaps were allowed, or by an older version. It forgets the run
    /// of an entry that allows overlaps.
    func adopt(_ entry: BeatEntry, lastRun: Timestamp?) async throws {
        let text = try await store.currentRun(of: entry.name)
        if entry.overlap == .allow, text != nil {
            _ = try await store.swapCurrentRun(of: entry.name, from: text, to: nil)
        } else if entry.overlap != .allow, text == nil, let lastRun {
            var run = sender.run(sender.id(of: entry.name, at: lastRun), of: entry, sent: lastRun)
            // If the run has started a durable process, nothing else records that.
            if entry.startsProcess { run.state = .process }
            _ = try await store.swapCurrentRun(of: entry.name, from: nil, to: run.text)
        }
    }
}
