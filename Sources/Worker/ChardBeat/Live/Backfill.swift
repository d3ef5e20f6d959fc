import CeleryProtocol
import ChardIO
import ChardStores

/// Sends the runs of one entry for past times, except those that have succeeded or are in progress.
struct Backfill {
    /// One attempt to run the entry for a scheduled time. Each has its own ID, because results and revocations stay.
    private struct Attempt {
        enum State {
            /// The attempt was never sent.
            case new
            /// The attempt has succeeded or is in progress.
            case present
            /// The attempt was sent, and has no result.
            case unconfirmed
            /// The attempt was sent, and a search has shown that it no longer exists.
            case lost
            /// The attempt was revoked or has ended without success, so the next one takes its place.
            case failed
        }

        let id: String
        let time: Timestamp
        let state: State

        /// Whether the backfill must send the attempt.
        var isNeeded: Bool { state == .new || state == .lost }
    }

    /// How long a backfill lets a due run of the scheduler go first. The scheduler tries every second.
    private static let schedulerHeadStart = Duration.milliseconds(1500)

    let control: BeatControl
    let entry: BeatEntry
    /// Whether to report the progress without sending or waiting.
    let isDryRun: Bool

    private var celery: Celery { control.celery }
    private var store: RedisBeatStore { control.store }
    private var sender: BeatSender { control.sender }
    private var overlaps: OverlapGuard { control.overlaps }

    /// Sends the runs that are needed, and returns the task IDs of all times.
    func run(at times: [Timestamp], progress: (BackfillProgress) -> Void) async throws -> [String] {
        var initialAttempts: [Attempt] = []
        for time in times {
            initialAttempts.append(try await currentAttempt(at: time, lostIDs: []))
        }
        // Lost runs are found before anything is sent, because a queue with messages may still have any of them.
        let lostIDs = try await findLostIDs(among: initialAttempts)

        var ids: [String] = []
        for initial in initialAttempts {
            let attempt = try await prepare(initial, lostIDs: lostIDs) { progress(.waiting($0)) }
            if attempt.state == .lost { progress(.lost(attempt.time, id: attempt.id)) }

            let isSent = try await sendIfNeeded(attempt)
            progress(isSent ? .sent(attempt.time, id: attempt.id) : .skipped(attempt.time, id: attempt.id))
            ids.append(attempt.id)
        }
        return ids
    }

    // MARK: Sending

    /// Brings an attempt up to date. If it is needed and the entry allows no overlaps, this waits for its turn.
    private func prepare(
        _ initial: Attempt,
        lostIDs: Set<String>,
        waiting: (BeatBlocker) -> Void
    ) async throws -> Attempt {
        if initial.state == .present { return initial }

        let attempt = try await currentAttempt(at: initial.time, lostIDs: lostIDs)
        guard attempt.isNeeded, entry.overlap != .allow, !isDryRun else { return attempt }
        return try await takeTurn(at: attempt.time, lostIDs: lostIDs, waiting: waiting)
    }

    /// Waits until no other run is unfinished, and makes the attempt the current run if it is still needed. The run
    /// that it waits for may be the one for this very time.
    private func takeTurn(
        at time: Timestamp,
        lostIDs: Set<String>,
        waiting: (BeatBlocker) -> Void
    ) async throws -> Attempt {
        var hasYielded = false
        while true {
            if let other = try await overlaps.unfinished(store.currentRun(of: entry.name)) {
                try await control.waitForEnd(of: other, entry: entry, waiting: waiting)
                continue
            }
            if !hasYielded, try await hasDueScheduledRun() {
                hasYielded = true
                try await celery.clock.sleep(for: Self.schedulerHeadStart)
                continue
            }

            let attempt = try await currentAttempt(at: time, lostIDs: lostIDs)
            guard attempt.isNeeded else { return attempt }

            var run = sender.run(attempt.id, of: entry)
            run.isBackfill = true
            let blockingRun = try await overlaps.admit(run, of: entry)
            if blockingRun == nil { return attempt }
        }
    }

    /// Whether the scheduler has a run of the entry to send.
    private func hasDueScheduledRun() async throws -> Bool {
        guard let last = try await store.memory().last[entry.name]?.time else { return false }
        guard let next = entry.next(after: last, anchor: last) else { return false }
        return next <= sender.now
    }

    /// Sends an attempt, unless it is not needed or a concurrent backfill has sent it.
    ///
    /// - Returns: Whether the attempt was sent, or would have been without a dry run.
    private func sendIfNeeded(_ attempt: Attempt) async throws -> Bool {
        guard attempt.isNeeded else { return false }
        if isDryRun { return true }

        // A lost attempt may still have the claim of the backfill that sent it first.
        guard try await store.claimBackfill(attempt.id) || attempt.state == .lost else { return false }
        do {
            _ = try await control.sendAdmitted(entry, at: attempt.time, id: attempt.id, isAgain: true, isBackfill: true)
        } catch {
            try? await store.releaseBackfill(attempt.id)
            throw error
        }
        try await store.note(attempt.time, id: attempt.id, of: entry.name)
        return true
    }

    // MARK: The state of attempts

    /// The IDs of the attempts that were sent, have no result and no longer exist.
    private func findLostIDs(among attempts: [Attempt]) async throws -> Set<String> {
        let unconfirmedIDs = attempts.filter { $0.state == .unconfirmed }.map(\.id)
        // All runs of an entry go to the same queue, whatever their ID.
        let queue = sender.run("", of: entry).queue
        return try await overlaps.finder.lostRuns(among: unconfirmedIDs, of: entry, in: queue)
    }

    /// The first attempt for a time that has not failed.
    private func currentAttempt(at time: Timestamp, lostIDs: Set<String>) async throws -> Attempt {
        var number = 0
        while true {
            let id = sender.id(of: entry.name, at: time, attempt: number)
            let status = try await celery.results?.meta(of: id)?.status ?? .pending
            let state =
                if status == .pending {
                    try await stateOfPending(id, at: time, isFirst: number == 0, isLost: lostIDs.contains(id))
                } else {
                    try await stateOfStarted(id, status: status)
                }
            if state != .failed { return Attempt(id: id, time: time, state: state) }
            number += 1
        }
    }

    /// The state of an attempt that has no stored status.
    ///
    /// - Parameter isFirst: Whether it is the first attempt, whose ID the scheduler also uses.
    private func stateOfPending(
        _ id: String,
        at time: Timestamp,
        isFirst: Bool,
        isLost: Bool
    ) async throws -> Attempt.State {
        let isRevoked = try await celery.isRevoked(id) ?? false
        if isRevoked { return .failed }

        let location = try await celery.waitLocation(of: id)
        if location == .delayQueue || location == .process { return .present }

        let isScheduled = try await store.runs(of: entry.name).contains { $0.time == time && $0.id == nil }
        let isBackfilled = try await store.isBackfilled(id)
        guard isBackfilled || (isScheduled && isFirst) else { return .new }
        return isLost ? .lost : .unconfirmed
    }

    /// The state of an attempt that has a stored status.
    private func stateOfStarted(_ id: String, status: TaskState) async throws -> Attempt.State {
        if status == .success { return .present }
        if status.isReady { return .failed }

        // A run whose worker died stays STARTED, so only a search shows whether it still exists.
        var run = sender.run(id, of: entry)
        run.eta = nil
        repeat {
            run = try await overlaps.finder.check(run, of: entry)
        } while run.state == .missing
        guard run.state == .ended else { return .present }

        let finalStatus = try await celery.results?.meta(of: id)?.status
        return finalStatus == .success ? .present : .failed
    }
}
