import ChardIO
import DequeModule

/// Lines that wait for a resource.
extension Scheduler {
    /// Nobody reports what other workers give back, so a resource is asked again after this time. A long wait is checked
    /// less and less often.
    private static let recheck = Duration.seconds(1)
    /// For this long, a concurrency slot passes from task to task without the store. Then other workers get their chance.
    private static let passingTime = Duration.milliseconds(250)

    mutating func update(_ name: FlowLine, _ change: (inout Resource) -> Void) {
        var resource = resources.removeValue(forKey: name) ?? Resource()
        change(&resource)
        if !resource.isUnused { resources[name] = resource }
    }

    /// The first resource of the line that would refuse it.
    func obstacle(of line: Line) -> FlowLine? { line.resources.first { resources[$0]?.isAvailable == false } }

    mutating func addWaiter(_ line: inout Line, to name: FlowLine) {
        let place = line.place ?? (sequence(), now)
        line.place = place
        line.state = .waiting(for: name)
        line.isLimited = true
        if !name.isRate { line.catchesUpFrom = nil }
        let waiter = Resource.Waiter(key: line.key, share: line.share, place: place.number)
        update(name) { $0.add(waiter) }
        // It competes for the resource by its run time, as a turn does for a slot.
        if line.isFair { dispatch.lanes[line.key.lane].shares.addTurn(of: waiter.share, at: now) }
    }

    mutating func removeWaiter(_ line: inout Line) {
        guard case .waiting(let name) = line.state else { return }
        line.state = .idle
        if line.isFair { dispatch.lanes[line.key.lane].shares.removeTurn(of: line.share) }
        update(name) { [key = line.key] resource in
            if let index = resource.waiters.firstIndex(where: { $0.key == key }) { resource.waiters.remove(at: index) }
        }
    }

    // MARK: Refusals

    mutating func apply(_ refusal: Refusal, to line: inout Line, askedAt request: Int) {
        line.mostAsking = 1
        let waited = Duration.nanoseconds(now.nanoseconds(since: line.place?.since ?? now))
        switch refusal {
        case .wait(let name, let time):
            block(name, for: min(time, max(Self.recheck, waited)), expecting: time, askedAt: request)
        case .full(let name) where facts(of: line.key.lane).isOrdered || !facts(of: line.key.lane).mayPark:
            // The worker that frees the slot cannot run this message, so the slot stays free until this one asks.
            block(name, for: min(max(.milliseconds(10), waited / 10), Self.recheck), askedAt: request)
        case .full(let name):
            block(name, for: Self.recheck / 2, askedAt: request)
            // The store may be keeping the slot for another queue, whose line asks next.
            line.place = nil
        case .behind(let holdingQueue):
            line.holdingQueue = line.holdingQueue ?? holdingQueue
            line.isLimited = true
        case .retry(let time):
            line.retryAt = now.advanced(by: time)
            line.catchesUpFrom = nil
        }
    }

    private mutating func block(_ name: FlowLine, for time: Duration, expecting: Duration? = nil, askedAt: Int) {
        guard askedAt > resources[name]?.givenBackAt ?? 0 else { return }
        let refusal = (retryAt: now.advanced(by: time), expectedAt: expecting.map { now.advanced(by: $0) })
        update(name) { $0.refusal = refusal }
        deadlines.set(.resource(name), to: refusal.retryAt)
    }

    /// Something was given back, or the rules have changed.
    mutating func reopen(_ name: FlowLine) {
        let sequence = sequence()
        update(name) { resource in
            resource.refusal = nil
            resource.givenBackAt = sequence
        }
        toWake.append(name)
    }

    mutating func passDeadline(of name: FlowLine) {
        freeSpares(of: name) { [now] in now >= Self.expiry(of: $0) }
        update(name) { [now] in if now >= $0.refusal?.retryAt ?? now { $0.refusal = nil } }
        let times =
            [resources[name]?.refusal?.retryAt] + (resources[name]?.spares.map { Self.expiry(of: $0.slot) } ?? [])
        if let next = times.compactMap(\.self).min() { deadlines.set(.resource(name), to: next) }
        toWake.append(name)
    }

    // MARK: Waking

    /// Wakes one line, which wakes the next when it has had its answer. A line without a free slot would hold up the other
    /// queues, so one of each is woken then.
    mutating func wakeWaiters(of name: FlowLine) {
        var busyLanes: Set<Int> = []
        while let key = nextWaiter(of: name, besides: busyLanes) {
            var line = take(key)
            removeWaiter(&line)
            settle(line)
            guard lines[key]?.state == .ready else { continue }
            if dispatch.freeSlots(key.lane) > 0 { break }
            busyLanes.insert(key.lane)
        }
        // Another task may take that slot first.
        if let resource = resources[name], resource.isAvailable, !resource.waiters.isEmpty {
            deadlines.set(.resource(name), to: now.advanced(by: Self.recheck))
        }
    }

    /// Queues take turns. Within one, due tasks go before their rate limit's backlog, and then priority and fairness count.
    private func nextWaiter(of name: FlowLine, besides lanes: Set<Int>) -> LineKey? {
        guard let resource = resources[name], resource.isAvailable,
            let lane = resource.waiters.first(where: { !lanes.contains($0.key.lane) })?.key.lane
        else { return nil }
        let rivals = Array(resource.waiters.lazy.filter { $0.key.lane == lane }.prefix(PriorityDispatch.mostRivals))
        let due = rivals.first { if case .rate(_, isDue: true) = $0.key.line { true } else { false } }
        return (due ?? rivals[dispatch.first(of: rivals.map(\.share), lane: lane, now: now) ?? 0]).key
    }

    // MARK: Concurrency slots

    /// Keeps the slot for a message that can use it, which saves two requests to the store.
    mutating func release(_ slot: Holds.Slot, lane: Int) {
        let resource = resources[slot.line]
        let isWanted =
            resource?.waiters.isEmpty == false
            || lines[LineKey(lane: lane, line: slot.line)]?.wantsTurn(at: now) == true
        let mayPass = now < Self.expiry(of: slot) && slot.taken?.limit == resource?.limit && isOpen(lane)
        guard isWanted, mayPass else { return actions.append(.free(slot, lane: lane)) }
        update(slot.line) { resource in
            resource.tokens.insert(slot.token)
            resource.spares.append((slot, lane))
        }
        deadlines.set(.resource(slot.line), to: Self.expiry(of: slot))
        toWake.append(slot.line)
    }

    mutating func freed(_ slot: Holds.Slot, lane: Int, holdingQueue: Int?) {
        update(slot.line) { $0.tokens.remove(slot.token) }
        reopen(slot.line)
        let key = LineKey(lane: lane, line: slot.line)
        if let holdingQueue, now >= lines[key]?.emptyUntil ?? now { found(key, in: holdingQueue) }
    }

    mutating func freeSpares(of name: FlowLine, where isUnwanted: (Holds.Slot) -> Bool = { _ in true }) {
        guard let spares = resources[name]?.spares, !spares.isEmpty else { return }
        actions += spares.filter { isUnwanted($0.slot) }.map { .free($0.slot, lane: $0.lane) }
        resources[name]?.spares.removeAll { isUnwanted($0.slot) }
    }

    /// In a repeatable order.
    var resourceNames: [FlowLine] { resources.keys.map { ($0.text, $0) }.sorted { $0.0 < $1.0 }.map(\.1) }

    private static func expiry(of slot: Holds.Slot) -> MonotonicTime {
        slot.taken?.time.advanced(by: passingTime) ?? MonotonicTime(nanoseconds: .min)
    }
}
