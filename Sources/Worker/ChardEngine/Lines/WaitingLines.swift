import CeleryProtocol
import ChardHTTP
import ChardIO
import Synchronization

/// Connects the runners to the `Scheduler`: carries out the steps of a turn, and sends messages to their lines.
struct WaitingLines: Sendable {
    let permits: Permits
    let holdingQueues: BrokerHoldingQueues
    let listing: ParkedTaskListing
    let pool: WorkerPool
    let broker: ConsumerHandle
    let events: EventSink
    /// Whether lines get turns. False in a test's engine, which gets a single message.
    let hasTurns: Bool

    private var clock: any EngineClock { permits.clock }

    func facts(of lane: Lane) -> Scheduler.QueueTraits {
        let prefetch = lane.queue.prefetch
        return Scheduler.QueueTraits(
            window: Int(lane.window),
            widensFrom: lane.mayYield && (1..<Scheduler.widePlaces).contains(prefetch) ? prefetch : nil,
            // A pause parks a partition's messages too, so that those of other keys go on.
            mayPark: pool.mayMove && (lane.mayPark || lane.isPartition),
            readsAhead: lane.readsAhead.load(ordering: .relaxed),
            isOrdered: lane.isPartition,
            hasTurns: hasTurns,
            scale: PriorityScale(lane.queue, pool.configuration.broker)
        )
    }

    // MARK: Turns

    /// Carries out a turn that has a slot of the worker. Returns the message that may start there, or nil if the line
    /// cannot move.
    func answer(_ turn: Turn) async -> PriorityDispatch.Entry? {
        let lane = pool.lanes[turn.key.lane]
        let runners = pool.runners
        var permit = Permit()
        var next = runners.send(isServed(lane) ? .slotTaken(turn) : .queueClosed(turn))
        while let step = next {
            switch step {
            case .acquire(let request):
                permit.slot = request.spare
                // A server's turn comes first, because the other parts would age while the line waits for it.
                var refusal = await permits.servers.acquire(for: turn, since: request.since, &permit, in: lane)
                if refusal == nil, permit.server != nil, !isServed(lane) { refusal = .retry(after: .zero) }
                if refusal == nil { refusal = await permits.acquire(request, &permit, in: lane) }
                if let refusal {
                    next = runners.send(.refused(request, refusal))
                } else {
                    next = runners.send(.granted(request, permit.slot))
                }
            case .fetch(let fetch):
                next = runners.send(.fetched(fetch, await result(of: fetch)))
            case .start(var entry, let isFetched):
                let serverTurn = permit.server.take()
                let state = Turn.State(permit: permit, isFetched: isFetched, start: clock.now)
                turn.state.withLock { $0 = state }
                if let serverTurn { permits.servers.reserve(serverTurn, in: turn) }
                entry.turn = turn
                return entry
            }
        }
        permits.giveBack(permit, in: lane)
        return nil
    }

    /// Whether a queue's tasks may start now.
    private func isServed(_ lane: Lane) -> Bool {
        lane.isConsumed.load(ordering: .relaxed) && !pool.isHeldUp(lane) && !lane.isReleasing.load(ordering: .relaxed)
            && !broker.isDraining.load(ordering: .relaxed)
    }

    /// Fetches one message from a line's holding queue.
    func result(of fetch: Scheduler.Fetch) async -> Scheduler.FetchResult {
        let lane = pool.lanes[fetch.key.lane]
        let name = ParkedMessage.holdingQueue(fetch.holdingQueue, of: lane.queue.name)
        do throws(BrokerError) {
            try await holdingQueues.prepareFetch(from: name, like: lane.queue)
        } catch {
            permits.troubles.note("fetching a parked task", error, isBypassed: true)
            return .unavailable
        }

        switch await broker.fetch(from: name, lane: lane) {
        case .nothing: return .nothing
        case .unavailable: return .unavailable
        case .message(var entry):
            entry.message = try? pool.context.decode(Delivery(entry, lane: lane))
            if let id = entry.message?.id { listing.remove(id) }
            if var message = OverflowMessage(entry, from: fetch.key.line) {
                let key = LineKey(lane: lane.index, line: message.line)
                message.weight = entry.message.flatMap { weight(of: key, task: $0.task) }
                return .overflow(message)
            }
            let line = entry.message?.header(ParkedMessage.lineHeader)?.stringValue
            guard line == fetch.key.line.text else { return .message(entry, isOfOtherLine: true) }
            return .message(entry, weight: entry.message.flatMap { weight(of: fetch.key, task: $0.task) })
        }
    }

    private func weight(of key: LineKey, task: String) -> Double? {
        guard let customer = key.line.keyed?.fair else { return nil }
        let own = pool.lanes[key.lane].task(named: task)?.rules.flow
        return permits.flow.overrides.rules(of: task, own).fair?.weight(of: customer)
    }

    /// Returns the permit of a turn, unless `LineGate` has passed it to the task.
    func releaseUnused(_ turn: Turn) { permits.giveBack(turn.takePermit(), in: pool.lanes[turn.key.lane]) }

    /// Reports that a turn's message has left its slot.
    func finish(_ turn: Turn) {
        releaseUnused(turn)
        turn.takeServerTurn()?.end()
        let (wasFetched, start) = turn.state.withLock { ($0.isFetched, $0.start) }
        let time = Duration.nanoseconds(clock.now.nanoseconds(since: start))
        pool.runners.send(.finished(turn.key, wasFetched: wasFetched, after: time))
    }

    /// Opens the line of a fetched message that is requeued. The message returns to its holding queue, which another
    /// worker may have closed meanwhile.
    func keepOpen(for run: TaskRun) {
        guard let number = run.delivery.holdingQueue.map(Int.init) else { return }
        let line = run.message.header(ParkedMessage.lineHeader)?.stringValue.flatMap(FlowLine.init) ?? .stray(number)
        broker.inBackground(clock) { [flow = permits.flow] in
            // If this fails, the search of closed holding queues finds the message later.
            try? await flow.lines.parked(in: number, line, of: run.delivery.lane.queue.name, isHeld: true)
        }
    }

    // MARK: Joining

    /// Sends a run's message to the line of its needs.
    ///
    /// - Parameter refusal: The denial of the message's permit, if it was already the first of that line.
    func join(_ run: TaskRun, _ needs: Needs, _ refusal: Scheduler.Refusal?) {
        let lane = run.delivery.lane
        events.announce(run)
        var entry = PriorityDispatch.Entry(run)
        entry.needs = needs
        // The decoded message is kept, because `PartitionHeads` reads it again and again.
        if lane.isPartition { entry.message = run.message }

        let key = LineKey(lane: lane.index, line: needs.line)
        let isFetched = run.delivery.turn?.isFetched == true
        let facts = facts(of: lane)
        if let refusal {
            add(.putBack(entry, key, isFetched: isFetched, refusal, facts), to: lane)
        } else {
            add(.arrived(entry, lane: key.lane, facts), to: lane)
        }
    }

    /// Returns a fetched message to the front of its line, because a gate must check it again after `time`.
    func putBack(_ run: TaskRun, _ key: LineKey, for time: Duration) {
        let lane = run.delivery.lane
        add(.putBack(PriorityDispatch.Entry(run), key, isFetched: true, .retry(after: time), facts(of: lane)), to: lane)
    }

    /// The line of `holdInPlace`.
    static let inPlace = FlowLine.stray(0)

    /// Keeps a partition's message first for a while. Other queues can use its slot meanwhile.
    func holdInPlace(_ entry: PriorityDispatch.Entry, in lane: Lane, for time: Duration) {
        // Such a line needs nothing, and its messages pass the gates again.
        let key = LineKey(lane: lane.index, line: Self.inPlace)
        add(.putBack(entry, key, isFetched: false, .retry(after: time), facts(of: lane)), to: lane)
    }

    /// Sends an event that adds messages to a line. If a shutdown or a handover has already emptied the lines, the
    /// messages are requeued.
    func add(_ event: Scheduler.Event, to lane: Lane) {
        pool.runners.send(event)
        guard broker.isDraining.load(ordering: .relaxed) || lane.isReleasing.load(ordering: .relaxed) else { return }
        for (entry, _) in pool.runners.removeWaiting(lane: lane.index, isAll: true) {
            broker.giveBack(Delivery(entry, lane: lane))
        }
    }

    /// Removes the newest messages of each line that waits in the queue's prefetch window, keeping the fraction `part`.
    func removeRateLimited(in lane: Lane, keeping part: Double) -> [PriorityDispatch.Entry] {
        pool.runners.change { $0.removeFromWindow(lane: lane.index, keeping: part) }
    }
}
