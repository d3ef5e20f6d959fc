import ChardIO
import DequeModule
import Synchronization

/// A call would otherwise keep its slot idle for a round trip to the broker. That matters for a fair backlog of quick tasks,
/// whose calls need no permit.
extension WaitingLines {
    /// A line is quick if its calls are closer together than this.
    private static let quickInterval = Duration.milliseconds(100)
    /// Messages that no call has taken for this long go back, for other workers.
    private static let longestAhead = Duration.seconds(1)

    /// Takes the oldest of the line's fetched messages, and fetches another if the line is quick.
    func takeAhead(for turn: Turn, adding fetched: PriorityDispatch.Entry? = nil) -> PriorityDispatch.Entry? {
        let (key, lane, now) = (turn.key, pool.lanes[turn.key.lane], clock.now)
        guard key.line.keyed?.isOnlyFair == true else {
            if fetched != nil { turn.state.withLock { $0.hasFetched = true } }
            return fetched
        }
        let (entry, source) = table.update(key) { line -> (PriorityDispatch.Entry?, Int?) in
            if let fetched { line.ahead.append(fetched) }
            guard let entry = line.ahead.popFirst() else { return (nil, nil) }
            let isQuick = exchange(&line.lastTaken, with: now).map { now < $0.advanced(by: Self.quickInterval) }
            line.quickCalls = isQuick == true ? line.quickCalls + 1 : 0
            // Slow tasks may end together too.
            guard line.quickCalls >= lane.slots, line.ahead.count + line.aheadCount < lane.slots,
                let source = line.holdingQueue
            else { return (entry, nil) }
            line.aheadCount += 1
            return (entry, source)
        }
        if entry != nil { turn.state.withLock { $0.hasFetched = true } }
        if let source { broker.inBackground(clock) { await self.fetchAhead(key, from: source) } }
        return entry
    }

    private func fetchAhead(_ key: LineKey, from holdingQueue: Int) async {
        let reply = await parking.fetch(from: holdingQueue, of: pool.lanes[key.lane])
        table.update(key) { line in
            line.aheadCount -= 1
            guard case .message(let entry) = reply else { return }
            line.ahead.append(entry)
            line.fetched = (line.fetched.count + 1, holdingQueue)
        }
        if broker.isDraining.load(ordering: .relaxed) { removeAhead(of: key).forEach(broker.giveBack) }
    }

    func returnAheadIfIdle(_ key: LineKey) {
        let oldest = clock.now.advanced(by: .zero - Self.longestAhead)
        guard table.read(key, { !$0.ahead.isEmpty && $0.lastTaken ?? oldest <= oldest }) == true else { return }
        removeAhead(of: key).forEach(broker.giveBack)
    }

    /// The caller requeues them.
    func removeAhead(of key: LineKey) -> [Delivery] {
        let entries = table.update(key) { line in
            if !line.ahead.isEmpty { line.holdingQueue = line.holdingQueue ?? line.fetched.holdingQueue }
            line.fetched.count -= line.ahead.count
            return exchange(&line.ahead, with: [])
        }
        return entries.map { Delivery($0, lane: pool.lanes[key.lane]) }
    }
}
