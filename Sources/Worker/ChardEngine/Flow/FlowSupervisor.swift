import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// What a worker does for the flow of tasks beside running them: it learns what is paused, keeps its slots, and looks whether somebody
/// waits whom nobody has called.
package final class FlowKeeper: EngineComponent {
    package let resources: EngineResources
    private let parts: FlowComponents
    private let runs: Runs
    /// Since when leases have been renewed without a failure; before that, live runs may seem dead.
    private let healthySince = Mutex<MonotonicTime?>(nil)

    init(_ runs: Runs, _ parts: FlowComponents) { (resources, self.runs, self.parts) = (runs.resources, runs, parts) }

    private var state: FlowState { parts.state }

    package func keepOrderIfNeeded() { parts.parking.keepOrderIfNeeded() }

    package func close() { state.rooms.close() }

    /// After which another worker sends back who waits, if this one dies while it does.
    private static let drainingTime = Duration.seconds(30)

    /// Reads what is paused before anything is consumed. A Redis that does not answer is heard later.
    package func begin() async {
        guard state.store != nil else { return warnOfMissingFlow() }
        keepOrderIfNeeded()
        _ = try? await withTimeout(.seconds(2), "loading pauses", clock: clock) {
            try await self.followPauses()
        }
    }

    /// Until it is cancelled.
    package func keep() async {
        guard let store = state.store else { return }
        let stopsWork: @Sendable (any Error) -> Bool = { [self] in
            ErrorKind($0).isMending && pool.lanes.all.contains(where: isControlled)
        }
        let lines = BackgroundLoop(
            "checking pauses and parked tasks",
            every: .seconds(1),
            for: celery,
            stopsWork: stopsWork
        ) {
            [self] _ in
            try await followPauses()
            if !broker.isDraining.load(ordering: .relaxed) { try await checkLines(store) }
            return nil
        }
        let holds = BackgroundLoop("renewing slots and claims", every: .seconds(3), for: celery, stopsWork: stopsWork) {
            [self] _ in
            try await renewHolds(store)
            try await notifyOrphans(store)
            return nil
        }
        let check = DuplicateResultPoller(store: store, followers: parts.followers)
        let duplicates = BackgroundLoop(
            "checking the results that duplicates wait for",
            every: .seconds(3),
            for: celery
        ) {
            [self] _ in
            var hasMore = false
            for lane in pool.consumed where isControlled(lane) && !broker.isDraining.load(ordering: .relaxed) {
                hasMore = try await check.run(lane) || hasMore
            }
            return hasMore ? .zero : nil
        }
        await BackgroundLoop.run([lines, holds, duplicates])
    }

    private func isControlled(_ lane: Lane) -> Bool { lane.hasFlowRules || !state.book.isEmpty }

    private func warnOfMissingFlow() {
        let names = Set(pool.lanes.all.flatMap { $0.tasks.values.filter { $0.rules.flow != nil }.map(\.task.name) })
            .sorted()
        guard !names.isEmpty, celery.stores == nil else { return }
        logger.warning(
            """
            concurrency, unique and debounce need Redis as the result backend; without it they are not enforced for \
            \(names.joined(separator: ", "))
            """
        )
    }

    // MARK: Pauses

    package func followPauses() async throws {
        let hasChanged = try await state.refresh()
        let (book, now) = (state.book, clock.wallTime)
        if hasChanged {
            keepOrderIfNeeded()
            logger.notice("\(book.summary)")
        }
        for lane in pool.lanes.all {
            let isPaused = book.isPaused(queue: lane.queue.title, at: now)
            guard lane.isPaused.exchange(isPaused, ordering: .relaxed) != isPaused else { continue }
            logger.notice("queue \(lane.queue.title) is \(isPaused ? "paused" : "resumed")")
            // Whoever pauses a queue also takes it from the workers that consume it, for not all are Chard's.
            if !isPaused, lane.wasCancelledByPause.exchange(false, ordering: .relaxed) {
                pool.consume(lane.queue)
            } else {
                broker.submit(.adjust(lane))
            }
        }
    }

    // MARK: Holds

    private func renewHolds(_ store: any HoldStore) async throws {
        try await withThrowingTaskGroup { group in
            for run in runs.running.all {
                guard let holds = run.holds else { continue }
                group.addTask {
                    try await self.renew(holds, run.delivery.lane, store)
                    guard holds.isShared else { return }
                    // While the task is here, its followers need no check, which could find the state of an earlier run.
                    let (original, queue) = (
                        FollowedTask(task: run.message.task, id: run.message.id), run.delivery.lane.queue
                    )
                    try await store.watchOriginal(original, in: queue.name, after: HoldLimits.lease, isSilent: false)
                }
            }
            try await group.waitForAll()
        }
    }

    private func renew(_ holds: Holds, _ lane: Lane, _ store: any HoldStore) async throws {
        let held = holds.current
        // If the run has ended meanwhile, the renewal has brought back what was released.
        defer {
            let now = holds.current
            runs.release.release(
                Holds.State(slot: now.slot == nil ? held.slot : nil, watch: now.watch == nil ? held.watch : nil),
                lane
            )
        }
        if let slot = held.slot { try await store.keep(slot.token, slot.line) }
        if let watch = held.watch { try await store.watch(watch, in: lane.queue.name) }
        guard let held = held.claim else { return }
        // The second attempt is for a store that has lost its data.
        for expected in [held.claim, nil] {
            let swap = try await store.swapClaim(
                held.key,
                from: expected,
                to: held.claim,
                lifetime: held.lifetime,
                listedFor: HoldLimits.lease
            )
            guard swap == .found(nil) else { return }
        }
    }

    /// Notifies the followers of runs that were acknowledged early and died with their worker.
    private func notifyOrphans(_ store: any HoldStore) async throws {
        let (began, since) = (clock.now, healthySince.withLock { exchange(&$0, with: nil) })
        for lane in pool.consumed where lane.hasEarlyAcknowledgements && isControlled(lane) {
            let lapsed = try await store.lapsedRuns(in: lane.queue.name)
            // A slow reply means that the store was unavailable, for the other workers too.
            guard clock.now < began.advanced(by: HoldLimits.lease / 4) else { return }
            guard let since, since.advanced(by: HoldLimits.lease / 2) < began else { continue }
            for text in lapsed {
                if let run = WatchedRun(text) {
                    let known = lane.tasks[run.task]
                    let ending =
                        try await parts.followers.stored(run.id, known)
                        ?? DuplicateResults.FinalState(of: run.id, known)
                    try await parts.followers.close(
                        run.id,
                        with: ending,
                        state.book.rules(of: run.task, known?.rules.flow)
                    )
                }
                try await store.unwatch(text, in: lane.queue.name)
            }
        }
        healthySince.withLock { $0 = since ?? began }
    }

    // MARK: Lines

    private func checkLines(_ store: any HoldStore) async throws {
        let lanes = pool.consumed.filter { $0.queue.broadcast == nil }
        let known = state.known
        for (lane, made) in zip(lanes, try await store.madeRooms(of: lanes.map(\.queue.name))) {
            guard let made else {
                try await state.open(lane.queue.name, known: known)
                continue
            }
            state.learn(lane.queue.name)
            guard made > 0 else { continue }
            if !lane.isPartition { parts.parking.takeTurns(lane) }
            var cursor = state.cursor(lane.queue.name)
            let lines = try await store.lines(of: lane.queue.name, from: &cursor, count: 200)
            state.setCursor(cursor, lane.queue.name)
            for (line, room) in lines { await check(line, room, lane, store) }
        }
    }

    private func check(_ line: FlowLine, _ room: Int, _ lane: Lane, _ store: any HoldStore) async {
        switch line {
        case .limit:
            guard let limit = parts.slots.limit(of: line, in: lane.queue.name), !lane.isPartition else {
                return drain(line, room, lane, store)
            }
            // A reserved slot would be blocked until the queue is resumed.
            guard !lane.isPaused.load(ordering: .relaxed) else { return }
            // More than one when a worker has died, or the limit was raised.
            for _ in 0..<min(limit, 20) {
                guard await parts.slots.callNext(Holds.Slot(token: "", line: line), lane.queue) else {
                    return
                }
            }
        case .pause(let id):
            if !state.book.holds(pause: id, at: clock.wallTime) { drain(line, room, lane, store) }
        case .stray: drain(line, room, lane, store)
        }
    }

    /// Sends a whole line back to its queue. One worker does it, so that its order is kept.
    private func drain(_ line: FlowLine, _ room: Int, _ lane: Lane, _ store: any HoldStore) {
        guard state.beginDraining(line) else { return }
        clock.spawn { [self] in
            defer { state.endDraining(line) }
            let (token, queue) = (nodename, lane.queue.name)
            // Not a slot of the line: whoever still runs with one would hold up all that wait.
            let claim = "back\t\(queue)\t\(line.text)"
            do {
                var (count, wasEmpty) = (0, false)
                while try await store.lock(claim, for: token, Self.drainingTime) {
                    let moved = try await state.rooms.empty(room, of: queue)
                    count += moved
                    guard moved == 0 else {
                        if wasEmpty { try await store.parked(in: room, line, of: queue) }
                        wasEmpty = false
                        continue
                    }
                    // Somebody may have come in before the room was closed. One that isn't closed is looked at again soon.
                    guard !wasEmpty, try await store.left(room, line, of: queue, token: token) else { break }
                    wasEmpty = true
                }
                try await store.unlock(claim, of: token)
                if count > 0 { logger.notice("returned \(count) parked tasks to queue \(queue)") }
            } catch {
                celery.troubles.note("returning parked tasks to queue \(queue)", error, isBypassed: true)
            }
        }
    }
}
