import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardIO
import ChardMonitorModel
import Logging
import OrderedCollections
import Synchronization

/// Brings what workers and senders tell into the history and the fleet, and tells pages that there is something new.
///
/// Nothing gets lost in silence: while the history is slow, nothing is read and the events wait in the broker; what
/// could not be heard or kept is counted, or noted as a gap.
final class EventFeed: Sendable {
    /// Seconds from one batch to the next: longer where much happens, so that one batch holds much of what becomes of a task,
    /// and each task is written seldom.
    private static let (pause, longPause) = (0.25, 1.5)
    /// From so many events a second on, and so many in a batch as far as that comes.
    private static let (fast, muchAtOnce) = (500.0, 8000.0)
    /// How often `enable_events` is sent; as often as Flower does (`flower/events.py`).
    private static let enableInterval = Duration.seconds(5)
    private static let refusedInterval = Duration.seconds(300)

    private let monitor: Monitor
    private var celery: Celery { monitor.celery }
    private var history: History { monitor.history }
    private var fleet: Fleet { monitor.fleet }
    private var changes: ChangeHub { monitor.changes }
    private var settings: MonitorSettings { monitor.settings }
    /// How long events wait in the broker while they are not read; seconds.
    private var patience: Double { settings.eventPatience.totalSeconds }
    private var logger: Logger { monitor.logger }
    private let standby = Mutex(StandbyEvents())
    /// When it was last noted that events came too late.
    private let lateness = Mutex(0.0)
    private let lastTaken = Mutex(0.0)
    /// When events began to come; nil: they do not.
    private let listening = Mutex<Double?>(nil)
    /// Whether a batch is being handled, so that further events may be waiting.
    private let isBusy = Atomic(false)

    init(_ monitor: Monitor) { self.monitor = monitor }

    /// Ends when the task is cancelled.
    func run() async {
        fleet.deafen()
        do {
            fleet.restore(try await history.knownWorkers())
            fleet.restore(versions: try await history.versions())
        } catch {
            logger.error("cannot load workers: \(error)")
        }
        await withTaskGroup(of: Void.self) { group in
            group.addTask {
                await self.celery.listen(patience: self.settings.eventPatience, maxEvents: 20_000) {
                    self.isBusy.store(true, ordering: .relaxed)
                    try? await self.celery.clock.sleep(for: .seconds(await self.take($0)))
                    self.isBusy.store(false, ordering: .relaxed)
                }
            }
            group.addTask { await FleetWatch(monitor: self.monitor).run() }
            group.addTask { await self.standBy() }
            group.addTask { await self.noticeStandstill() }
            group.addTask { await HistoryKeeper(history: self.history, celery: self.celery).run() }
            if settings.enablesEvents { group.addTask { await self.enableEvents() } }
        }
    }

    // MARK: Events

    /// - Returns: The seconds to wait before the next batch.
    func take(_ batch: EventInbox.Batch) async -> Double {
        let hasPaused = batch.notes.contains { if case .paused = $0 { true } else { false } }
        fleet.advance(hasRead: false, isBacklogged: hasPaused)
        for note in batch.notes { await take(note) }
        if batch.dropped > 0 {
            history.drop(batch.dropped)
            await missed(until: celery.clock.seconds)
            logger.error(
                "dropped \(Format.number(batch.dropped, "event")): events arrive faster than they can be written"
            )
        }
        if batch.unreadable > 0 { history.drop(batch.unreadable) }
        guard !batch.events.isEmpty else { return 0 }
        let now = celery.clock.seconds
        if hasPaused { await noteLateness(batch, now) }
        fleet.hear(batch.events, now: now)
        fleet.advance(hasRead: true)
        let events = monitor.redaction.isEnabled ? await redacted(batch.events) : batch.events
        for tap in monitor.taps { tap.observe(events) }
        if history.isWriter {
            await write(events, now)
            try? await history.restoreOutput(of: monitor.secrets.released(by: monitor.redaction))
        } else {
            standby.withLock { $0.add(events, now: now) }
        }
        changes.announce(.workers)
        changes.announce(.tasks)
        if batch.events.contains(where: ScalingBatch.has) {
            history.hasAutoscaler.store(true, ordering: .relaxed)
            changes.announce(.autoscaler)
        }
        let rate = lastTaken.withLock { last in
            defer { last = now }
            return Double(batch.events.count) / max(now - last, 0.001)
        }
        let pause = rate < Self.fast ? Self.pause : min(Self.longPause, Self.muchAtOnce / rate)
        // The time that writing took is part of it: who is behind must not rest.
        return max(0, now + pause - celery.clock.seconds)
    }

    private func redacted(_ events: [CeleryMap]) async -> [CeleryMap] {
        await monitor.catalog.awaitSignatures(for: events, fleet, celery.clock)
        let secrets = monitor.secrets
        let events = secrets.removed(from: events, by: monitor.redaction, maxText: settings.history.maxText)
        let unknown = secrets.unknown(in: events)
        guard !unknown.isEmpty else { return events }
        for id in (try? await history.tasksWithoutSecrets(among: unknown)) ?? [] { secrets.remember(.init(), of: id) }
        return events.map(secrets.withholding)
    }

    /// Tries until it is done: on a full disk until there is room again.
    private func write(_ events: [CeleryMap], _ now: Double) async {
        while !Task.isCancelled {
            do {
                let accepted = try await history.add(events, now: now, redactsArguments: false) { [fleet] in
                    fleet.worker($0)?.appVersion
                }
                fleet.count(accepted.counts)
                return
            } catch {
                changes.announce(.alerts)
                try? await celery.clock.sleep(for: .seconds(1))
            }
        }
        history.drop(events.count)
    }

    // MARK: Gaps

    private func take(_ note: EventInbox.Note) async {
        switch note {
        case .connected(let time):
            let since = try? await history.listenedUntil()
            let began = listening.withLock { began in
                defer { began = time }
                return began
            }
            defer { fleet.listen() }
            if began == nil, let since, time - since > 3 {
                await add(ListeningGap(from: since, to: time, reason: "the monitor was not running or not connected"))
            } else {
                await missed(until: time)
            }
            // The next monitor needs this time for its gap, however soon this one is killed.
            do { try await history.listened(until: time) } catch { logger.debug("\(error)") }
        case .unheard(let reason): fleet.deafen(reason)
        case .lost(let time, let reason):
            fleet.deafen(reason)
            listening.withLock { $0 = nil }
            do { try await history.listened(until: time) } catch { logger.debug("\(error)") }
            logger.warning("not receiving events: \(reason)")
        case .paused(let from, let to):
            guard to - from > patience else { return }
            await add(ListeningGap(from: from, to: to, reason: "the history could not be written quickly enough"))
        }
    }

    /// What waited in the broker for nearly as long as events may wait there was not all that waited.
    private func noteLateness(_ batch: EventInbox.Batch, _ now: Double) async {
        let patience = patience
        guard let newest = batch.events.lazy.compactMap({ $0["timestamp"]?.doubleValue }).max(),
            now - newest > patience - min(5, patience / 2), now - lateness.withLock({ $0 }) > patience
        else { return }
        lateness.withLock { $0 = now }
        let reason = "events came faster than they could be written, and those that waited in the broker for longer "
        let longest = Format.duration(patience)
        await add(ListeningGap(from: now - patience, to: now, reason: reason + "than \(longest) are lost"))
    }

    /// Notes when this process, or its whole machine, has stood still for longer than events wait in the broker: then
    /// nothing else would tell that some are missing.
    private func noticeStandstill() async {
        var last = (clock: ContinuousClock.now, time: celery.clock.seconds)
        while !Task.isCancelled {
            try? await celery.clock.sleep(for: .seconds(1))
            fleet.advance(hasRead: !isBusy.load(ordering: .relaxed))
            let stood = (ContinuousClock.now - last.clock).totalSeconds
            if stood > patience + 2 {
                let reason = "the monitor stood still, and events that waited in the broker for longer than "
                let end = max(last.time, celery.clock.seconds - patience)
                await add(
                    ListeningGap(from: last.time, to: end, reason: reason + "\(Format.duration(patience)) are lost")
                )
            }
            last = (.now, celery.clock.seconds)
        }
    }

    private func add(_ gap: ListeningGap) async {
        guard history.isWriter else { return }
        logger.warning("the history has a gap of \(Int(gap.to - gap.from)) s: \(gap.reason)")
        do { try await history.add(gap) } catch { logger.error("\(error)") }
        await missed(until: gap.to)
    }

    /// Unfinished tasks may have ended unseen, so the workers must confirm them.
    private func missed(until time: Double) async {
        do { try await history.loseSight(inGapUntil: time) } catch { logger.error("\(error)") }
        fleet.noteGap()
    }

    // MARK: Several monitors

    /// Takes the writing over when the process that did it has ended, with the events of its last seconds.
    private func standBy() async {
        while !Task.isCancelled {
            do {
                try await history.noticeWorkflows()
                if try history.takeOver() {
                    logger.notice("this monitor now writes the history")
                    let events = standby.withLock { $0.takeAll() }
                    if let since = try await history.listenedUntil(),
                        let first = events.first?.time ?? listening.withLock({ $0 }),
                        first - since > 3
                    {
                        await add(ListeningGap(from: since, to: first, reason: "no monitor was running"))
                    }
                    for (time, events) in events { await write(events, time) }
                } else if history.isWriter {
                    // Where nothing happens there is nothing to miss.
                    let now = celery.clock.seconds
                    if listening.withLock({ $0 != nil }) { try await history.listened(until: now) }
                } else {
                    fleet.recount(try await history.counts())
                }
            } catch {
                if !Task.isCancelled { logger.error("\(error)") }
            }
            try? await celery.clock.sleep(for: .seconds(2))
        }
    }

    private func enableEvents() async {
        while !Task.isCancelled {
            if history.isWriter {
                do {
                    try await celery.control.broadcast("enable_events")
                } catch let error as BrokerError where error.kind == .denied {
                    // The pages tell it; whoever may not ask need not try so often.
                    logger.debug("cannot ask workers to send events: \(error)")
                    try? await celery.clock.sleep(for: Self.refusedInterval)
                } catch {
                    logger.debug("cannot ask workers to send events: \(error)")
                }
            }
            try? await celery.clock.sleep(for: Self.enableInterval)
        }
    }
}

/// The events of the last seconds, in a process that does not write: the writer may have died before it wrote them.
struct StandbyEvents {
    private static let seconds = 15.0
    private static let maxEvents = 100_000

    private var batches: [(time: Double, events: [CeleryMap])] = []
    private var count = 0

    mutating func add(_ events: [CeleryMap], now: Double) {
        batches.append((now, events))
        count += events.count
        while let first = batches.first, first.time < now - Self.seconds || count > Self.maxEvents, batches.count > 1 {
            count -= first.events.count
            batches.removeFirst()
        }
    }

    mutating func takeAll() -> [(time: Double, events: [CeleryMap])] {
        defer { (batches, count) = ([], 0) }
        return batches
    }
}
