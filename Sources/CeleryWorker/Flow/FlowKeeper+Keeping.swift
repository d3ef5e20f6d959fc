import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// What a worker does for the flow of tasks beside running them: it learns what is paused, keeps its slots, and looks whether somebody
/// waits whom nobody has called.
extension FlowKeeper {
    private static let interval = Duration.seconds(1)
    /// After which another worker sends back who waits, if this one dies while it does.
    private static let drainingTime = Duration.seconds(30)

    /// Reads what is paused before anything is consumed. A Redis that does not answer is heard later.
    func begin() async {
        guard gate.store != nil else { return warnOfMissingFlow() }
        keepOrderIfNeeded()
        _ = try? await withTimeout(.seconds(2), "reading what is paused") { try await self.followPauses() }
    }

    /// Until it is cancelled.
    func keep() async {
        guard let store = gate.store else { return }
        var round = 0
        while !Task.isCancelled {
            do {
                try await followPauses()
                if round % 3 == 0 { try await keepSlots(store) }
                if !broker.isDraining.load(ordering: .relaxed) { try await lookAtLines(store) }
            } catch {
                logger.debug("looking after waiting tasks: \(error)")
            }
            round += 1
            try? await Task.sleep(for: Self.interval)
        }
    }

    private func warnOfMissingFlow() {
        let names = Set(pool.lanes.all.flatMap { $0.tasks.values.filter { $0.rules.flow != nil }.map(\.task.name) })
            .sorted()
        guard !names.isEmpty, celery.servers == nil else { return }
        logger.warning(
            "concurrency, unique and debounce need Redis as the result backend; without it they do not hold for \(names.joined(separator: ", "))"
        )
    }

    // MARK: Pauses

    func followPauses() async throws {
        let isNews = try await gate.refresh()
        let (book, now) = (gate.book, WallClock.microseconds)
        if isNews {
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

    // MARK: Slots

    private func keepSlots(_ store: FlowStore) async throws {
        let runs = runs.running.all.filter { $0.flow != nil }
        try await withThrowingTaskGroup { group in
            for run in runs {
                group.addTask {
                    if let slot = run.flow?.slot { try await store.keep(slot.token, slot.line) }
                    guard let hold = run.flow, let claim = hold.claim else { return }
                    _ = try await store.claim(claim, for: run.message.id, hold.claimTime)
                }
            }
            try await group.waitForAll()
        }
    }

    // MARK: Lines

    private func lookAtLines(_ store: FlowStore) async throws {
        let lanes = pool.consumed.filter { $0.queue.broadcast == nil }
        let known = gate.known
        for (lane, made) in zip(lanes, try await store.madeRooms(of: lanes.map(\.queue.name))) {
            guard let made else {
                try await open(lane, store, known: known)
                continue
            }
            gate.learn(lane.queue.name)
            guard made > 0 else { continue }
            if !lane.isPartition { takeTurns(lane) }
            var cursor = gate.cursor(lane.queue.name)
            let lines = try await store.lines(of: lane.queue.name, from: &cursor)
            gate.setCursor(cursor, lane.queue.name)
            for (line, room) in lines { await look(line, room, lane, store) }
        }
    }

    /// Redis knows nothing of the queue: it is new there, or Redis has forgotten who waits.
    ///
    /// - Parameter known: The gate's, from before Redis was asked.
    func open(_ lane: Lane, _ store: FlowStore, known: Set<String>) async throws {
        let queue = lane.queue.name
        let wasKnown = known.contains(queue)
        try await gate.opening(queue, wasKnown: wasKnown) {
            try await self.survey(queue, store, hasForgotten: wasKnown)
        }
    }

    private func survey(_ queue: String, _ store: FlowStore, hasForgotten: Bool) async throws {
        let found = try await gate.rooms.survey(queue)
        if !found.filled.isEmpty {
            logger.warning("Redis has forgotten who waits at queue \(queue); they go back to it")
        }
        try await store.open(queue, rooms: found.count, filled: found.filled, hasForgotten: hasForgotten)
    }

    private func look(_ line: FlowLine, _ room: Int, _ lane: Lane, _ store: FlowStore) async {
        switch line {
        case .limit(let task, _):
            let rule = gate.book.rules(of: task, lane.tasks[task]?.rules.flow).concurrency
            guard let rule, !lane.isPartition else { return drain(line, room, lane, store) }
            // More than one when a worker has died, or the limit was raised.
            for _ in 0..<min(rule.limit, 20) {
                guard await slots.callNext(FlowHold.Slot(token: "", line: line, limit: rule.limit), lane, store) else {
                    return
                }
            }
        case .pause(let id):
            if !gate.book.holds(pause: id, at: WallClock.microseconds) { drain(line, room, lane, store) }
        case .stray: drain(line, room, lane, store)
        }
    }

    /// Sends a whole line back to its queue. One worker does it, so that its order is kept.
    private func drain(_ line: FlowLine, _ room: Int, _ lane: Lane, _ store: FlowStore) {
        guard gate.beginDraining(line) else { return }
        Task {
            defer { gate.endDraining(line) }
            let (token, queue) = (nodename, lane.queue.name)
            // Not a slot of the line: whoever still runs with one would hold up all that wait.
            let claim = "back\t\(queue)\t\(line.text)"
            do {
                var (count, wasEmpty) = (0, false)
                while try await store.claim(claim, for: token, Self.drainingTime) == token {
                    let moved = try await gate.rooms.empty(room, of: queue)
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
                try await store.unclaim(claim, of: token)
                if count > 0 { logger.notice("\(count) messages that waited go back to queue \(queue)") }
            } catch {
                logger.debug("sending back who waits at queue \(queue): \(error)")
            }
        }
    }
}
