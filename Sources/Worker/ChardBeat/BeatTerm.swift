import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// One term of leadership: when each entry ran last and runs next.
struct BeatTerm: Sendable {
    private struct Item {
        let entry: BeatEntry
        var last: Timestamp
        var next: Timestamp?
        /// A run that was begun and not confirmed; no other is begun before it is sent.
        var pending: Timestamp?
        /// Pending runs are not sent again before that.
        var retryAt: MonotonicTime?
        var failures = 0
        /// The entry waits for the end of its last run, and is looked at again then.
        var waitsUntil: MonotonicTime?
    }

    private let beat: Beat
    private let keeper: LeaseKeeper
    private var items: [Item] = []
    /// What was set while beats run, as this term knows it.
    private let live: [String: String]
    private let importMark: String?

    /// Begins a term: takes over what the store remembers. Entries it does not know count from now on.
    init(_ beat: Beat, _ keeper: LeaseKeeper) async throws {
        self.beat = beat
        self.keeper = keeper
        // An import writes the last run before the entry, so whoever has read the entry then finds its last run.
        importMark = try await beat.store.importMark()
        live = try await beat.store.liveEntries()
        let memory = try await beat.store.begin(keeper.lease)
        let entries = beat.settings.entries(with: live) { beat.logger.error("beat: \($0)") }
        beat.condition.withLock { ($0.entries, $0.watched) = (entries.count, entries.filter { $0.overlap != .allow }) }
        for entry in entries {
            guard entry.isEnabled else {
                if memory.last[entry.name] != nil {
                    try await beat.store.forget(entry.name, importMark: importMark ?? "", lease: keeper.lease)
                }
                continue
            }
            var last = beat.sender.now
            if let stored = memory.last[entry.name], stored.fingerprint == entry.fingerprint {
                last = stored.time
            } else {
                try await reset(entry, to: last)
            }
            try await beat.store.noteGrid(of: entry, last: last, now: beat.sender.now)
            var item = Item(entry: entry, last: last, pending: memory.pending[entry.name])
            item.next = entry.next(after: last, anchor: last)
            try await beat.overlaps.adopt(entry, lastRun: memory.begun[entry.name] ?? nil)
            items.append(item)
        }
        beat.sender.prepare(for: items.map(\.entry))
    }

    /// Sends what is due now.
    ///
    /// - Returns: How long there is nothing to do.
    /// - Throws: `BeatError.fenced`, or what keeps the store from answering.
    mutating func tick() async throws -> Duration {
        if try await beat.store.liveEntries() != live {
            beat.logger.notice("beat: The periodic tasks were changed")
            self = try await BeatTerm(beat, keeper)
        } else if try await beat.store.importMark() != importMark {
            self = try await BeatTerm(beat, keeper)
        }
        let now = beat.sender.now
        var jobs: [Int: [Timestamp]] = [:]
        let pauses = try await beat.store.pauses()
        for index in items.indices {
            if items[index].entry.isFromWrongClock(items[index].last, now: now) { try await restart(index, now) }
            // What was claimed already is sent.
            if items[index].pending == nil, let pause = pauses[items[index].entry.name] {
                guard let end = pause.until, end <= now else {
                    try await leaveOut(index, now, "it is paused\(pause.reason.isEmpty ? "" : ": \(pause.reason)")")
                    continue
                }
                try await leaveOut(index, end, "it was paused or disabled")
            }
            if try await isHeldUp(index, now) { continue }
            if let runs = due(index, now) { jobs[index] = runs }
        }
        try await send(jobs)
        return pause()
    }

    /// Whether nothing is to be sent now since the last run has not ended; what is due is then dropped, or waits.
    private mutating func isHeldUp(_ index: Int, _ now: Timestamp) async throws -> Bool {
        let (item, entry) = (items[index], items[index].entry)
        guard entry.overlap != .allow, item.pending == nil, let next = item.next, next <= now else { return false }
        if let waitsUntil = item.waitsUntil, waitsUntil > beat.clock.now { return true }
        items[index].waitsUntil = nil
        guard let time = dueRuns(item, now).runs.first else { return false }
        let run = beat.sender.run(beat.sender.id(of: entry.name, at: time), of: entry)
        guard let other = try await beat.overlaps.admit(run, of: entry) else { return false }
        let reason = "its previous \(BeatBlocker(other))"
        // A backfill must not cost scheduled runs, and neither must catching up.
        let isCatchingUp = entry.catchUp == .all && time.secondsSince1970 <= other.sent
        switch other.isBackfill || isCatchingUp ? .queue : entry.overlap {
        case .replace:
            beat.logger.notice("Scheduler: \(entry.name) is due; stopping its previous run \(other.id)")
            try await beat.sender.stop(other, of: entry)
            return try await beat.overlaps.admit(run, of: entry, replacing: other.id) != nil
        case .skip:
            beat.skippedRuns.add(1, ordering: .relaxed)
            try await leaveOut(index, now, reason)
        case .queue, .allow:
            if item.waitsUntil == nil { beat.logger.notice("Scheduler: \(entry.name) is waiting because \(reason)") }
            items[index].waitsUntil = beat.clock.now.advanced(by: .seconds(1))
        }
        return true
    }

    /// Drops what is due.
    private mutating func leaveOut(_ index: Int, _ now: Timestamp, _ reason: String) async throws {
        let (item, entry) = (items[index], items[index].entry)
        guard let next = item.next, next <= now else { return }
        beat.logger.notice("Scheduler: \(entry.name) is skipped because \(reason)")
        let due = DueRuns(of: entry, last: item.last, now: now, grace: .zero, deadline: nil)
        // So that no other beat takes it for a missed one.
        try await reset(entry, to: due.last)
        items[index].last = due.last
        items[index].next = due.next
        items[index].waitsUntil = nil
    }

    /// The runs to send of one entry; nil when nothing is to be done.
    private mutating func due(_ index: Int, _ now: Timestamp) -> [Timestamp]? {
        let item = items[index]
        if item.pending != nil { return item.retryAt.map { $0 > beat.clock.now } == true ? nil : [] }
        guard let next = item.next, next <= now else { return nil }
        let due = dueRuns(item, now)
        if due.dropped > 0 {
            beat.logger.notice("Scheduler: \(item.entry.name) missed runs up to \(due.last); sending \(due.runs.count)")
        }
        items[index].last = due.last
        items[index].next = due.next
        return due.runs.isEmpty ? nil : due.runs
    }

    private func dueRuns(_ item: Item, _ now: Timestamp) -> DueRuns {
        var due = DueRuns(
            of: item.entry,
            last: item.last,
            now: now,
            grace: beat.settings.lockTTL * 2,
            deadline: beat.settings.cronStartingDeadline
        )
        // Missed runs must not overlap each other either. The later ones stay due.
        if item.entry.overlap != .allow, due.runs.count > 1 {
            (due.runs, due.last, due.next) = ([due.runs[0]], due.runs[0], due.runs[1])
        }
        return due
    }

    private mutating func send(_ jobs: [Int: [Timestamp]]) async throws {
        guard !jobs.isEmpty else { return }
        try await withThrowingTaskGroup(of: (Int, Timestamp?).self) { group in
            for (index, runs) in jobs {
                let item = items[index]
                group.addTask { [beat, keeper] in
                    let job = BeatJob(beat: beat, keeper: keeper, entry: item.entry)
                    return (index, try await job.send(runs, pending: item.pending))
                }
            }
            for try await (index, pending) in group {
                note(index, pending)
            }
        }
    }

    /// - Parameter pending: The run that could not be sent, if any. Later ones are then due again, as missed ones.
    private mutating func note(_ index: Int, _ pending: Timestamp?) {
        items[index].pending = pending
        guard let pending else {
            items[index].failures = 0
            items[index].retryAt = nil
            return
        }
        items[index].failures += 1
        // An attempt waits for the broker by itself; once that is there again, this is how late the run may be.
        items[index].retryAt = beat.clock.now.advanced(by: .seconds(min(2, items[index].failures)))
        items[index].last = pending
        let entry = items[index].entry
        items[index].next = entry.next(after: pending, anchor: pending)
    }

    private func pause() -> Duration {
        let now = beat.sender.now
        let instant = beat.clock.now
        let pauses = items.compactMap { item -> Duration? in
            if item.pending != nil { return .nanoseconds((item.retryAt ?? instant).nanoseconds(since: instant)) }
            if let waitsUntil = item.waitsUntil { return .nanoseconds(waitsUntil.nanoseconds(since: instant)) }
            return item.next.map { .microseconds($0.microsecondsSince1970 - now.microsecondsSince1970) }
        }
        return max(.zero, pauses.min() ?? .seconds(3600))
    }

    private mutating func restart(_ index: Int, _ now: Timestamp) async throws {
        let entry = items[index].entry
        beat.logger.warning(
            """
            Scheduler: the last run of \(entry.name) is in the future (\(items[index].last)); restarting its \
            schedule from now
            """
        )
        try await reset(entry, to: now)
        try await beat.store.noteGrid(of: entry, last: now, now: now)
        items[index].last = now
        items[index].next = entry.next(after: now, anchor: now)
    }

    private func reset(_ entry: BeatEntry, to time: Timestamp) async throws {
        try await beat.store.reset(
            entry.name,
            to: time,
            fingerprint: entry.fingerprint,
            importMark: importMark ?? "",
            lease: keeper.lease
        )
    }
}
