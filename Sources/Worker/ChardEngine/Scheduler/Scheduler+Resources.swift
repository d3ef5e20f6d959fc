import ChardIO
import DequeModule

/// Lets lines wait for a resource, and wakes them when it may have a permit.
extension Scheduler {
    /// Other workers do not report the permits that they return, so a resource is asked again after this time. A long
    /// wait is checked less and less often.
    private static let recheckInterval = Duration.seconds(1)
    /// For this long, a concurrency slot passes from task to task without the store. Then other workers get their
    /// chance.
    private static let passingTime = Duration.milliseconds(250)
    /// A line whose messages no other worker can run asks again after a tenth of its wait, but not sooner than this.
    private static let minRecheckInterval = Duration.milliseconds(10)

    /// Changes a resource's state. A resource is stored only while it is in use.
    mutating func update(_ name: FlowLine, _ change: (inout Resource) -> Void) {
        var resource = resources.removeValue(forKey: name) ?? Resource()
        change(&resource)
        if !resource.isUnused { resources[name] = resource }
    }

    /// The first of a line's resources that would deny a permit.
    func obstacle(of line: Line) -> FlowLine? { line.resources.first { resources[$0]?.isAvailable == false } }

    mutating func addWaiter(_ line: inout Line, to name: FlowLine) {
        let place = line.place ?? (sequence(), now)
        line.place = place
        line.state = .waiting(for: name)
        line.isLimited = true
        if !name.isRate { line.catchesUpFrom = nil }
        let waiter = Resource.Waiter(key: line.key, share: line.share, place: place.number)
        update(name) { $0.add(waiter) }
        // The line competes for the resource by its run time, as a turn does for a slot.
        if line.isFair { dispatch.queues[line.key.lane].shares.addTurn(of: waiter.share, at: now) }
    }

    mutating func removeWaiter(_ line: inout Line) {
        guard case .waiting(let name) = line.state else { return }
        line.state = .idle
        if line.isFair { dispatch.queues[line.key.lane].shares.removeTurn(of: line.share) }
        update(name) { [key = line.key] resource in
            if let index = resource.waiters.firstIndex(where: { $0.key == key }) { resource.waiters.remove(at: index) }
        }
    }

    // MARK: Refusals

    /// Records why a line's request was denied, and when to ask again.
    ///
    /// - Parameter request: The sequence number of the request.
    mutating func apply(_ refusal: Refusal, to line: inout Line, askedAt request: Int) {
        line.maxAsking = 1
        let waited = Duration.nanoseconds(now.nanoseconds(since: line.place?.since ?? now))
        switch refusal {
        case .wait(let name, let time):
            block(name, for: min(time, max(Self.recheckInterval, waited)), expecting: time, askedAt: request)
        case .full(let name) where facts(of: line.key.lane).isOrdered || !facts(of: line.key.lane).mayPark:
            // The worker that frees the slot cannot run this message, so the slot stays free until this one asks.
            let delay = min(max(Self.minRecheckInterval, waited / 10), Self.recheckInterval)
            block(name, for: delay, askedAt: request)
        case .full(let name):
            block(name, for: Self.recheckInterval / 2, askedAt: request)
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

    /// Marks a resource as unavailable for some time, unless a permit was returned after the denied request was made.
    private mutating func block(_ name: FlowLine, for time: Duration, expecting: Duration? = nil, askedAt: Int) {
        guard askedAt > resources[name]?.givenBackAt ?? 0 else { return }
        let refusal = (retryAt: now.advanced(by: time), expectedAt: expecting.map { now.advanced(by: $0) })
        update(name) { $0.refusal = refusal }
        deadlines.set(.resource(name), to: refusal.retryAt)
    }

    /// Clears a resource's denial, because a permit was returned or the rules have changed.
    mutating func reopen(_ name: FlowLine) {
        let sequence = sequence()
        update(name) { resource in
            resource.refusal = nil
            resource.givenBackAt = sequence
        }
        toWake.append(name)
    }

    /// Frees a resource's expired spare slots, ends an expired denial, and sets the next deadline.
    mutating func passDeadline(of name: FlowLine) {
        freeSpares(of: name) { [now] in now >= Self.expiry(of: $0) }
        update(name) { [now] resource in
            if now >= resource.refusal?.retryAt ?? now { resource.refusal = nil }
        }

        var times = resources[name]?.spares.map { Self.expiry(of: $0.slot) } ?? []
        if let retryAt = resources[name]?.refusal?.retryAt { times.append(retryAt) }
        if let next = times.min() { deadlines.set(.resource(name), to: next) }
        toWake.append(name)
    }

    // MARK: Waking

    /// Wakes one line, which wakes the next when its request has a reply. If the line's queue has no free slot, a line
    /// of another queue is woken too, so that the first does not hold it up.
    mutating func wakeWaiters(of name: FlowLine) {
        var busyQueues: Set<Int> = []
        while let key = nextWaiter(of: name, excluding: busyQueues) {
            var line = take(key)
            removeWaiter(&line)
            settle(line)
            guard lines[key]?.state == .ready else { continue }
            if dispatch.freeSlots(key.lane) > 0 { break }
            busyQueues.insert(key.lane)
        }
        // Another task may take the woken line's slot first, so the resource is checked again later.
        if let resource = resources[name], resource.isAvailable, !resource.waiters.isEmpty {
            deadlines.set(.resource(name), to: now.advanced(by: Self.recheckInterval))
        }
    }

    /// The line to wake next. Queues take turns. Within a queue, priority and fairness decide, and equal lines take
    /// turns, so that retries and new calls share a limit.
    private func nextWaiter(of name: FlowLine, excluding busyQueues: Set<Int>) -> LineKey? {
        guard let resource = resources[name], resource.isAvailable else { return nil }
        guard let first = resource.waiters.first(where: { !busyQueues.contains($0.key.lane) }) else { return nil }

        let queueIndex = first.key.lane
        let waitersOfQueue = resource.waiters.lazy.filter { $0.key.lane == queueIndex }
        let rivals = Array(waitersOfQueue.prefix(PriorityDispatch.maxRivals))
        let winner = dispatch.first(of: rivals.map(\.share), lane: queueIndex, now: now) ?? 0
        return rivals[winner].key
    }

    // MARK: Concurrency slots

    /// Frees a concurrency slot, or keeps it for a message that can use it, which saves two requests to the store.
    mutating func release(_ slot: Holds.Slot, lane queueIndex: Int) {
        let resource = resources[slot.line]
        let hasNoWaiters = resource?.waiters.isEmpty ?? true
        let isWanted = !hasNoWaiters || wantsTurn(LineKey(lane: queueIndex, line: slot.line))
        let mayPass = now < Self.expiry(of: slot) && slot.taken?.limit == resource?.limit && isOpen(queueIndex)
        guard isWanted, mayPass else { return actions.append(.free(slot, lane: queueIndex)) }

        update(slot.line) { resource in
            resource.tokens.insert(slot.token)
            resource.spares.append((slot, queueIndex))
        }
        deadlines.set(.resource(slot.line), to: Self.expiry(of: slot))
        toWake.append(slot.line)
    }

    private func wantsTurn(_ key: LineKey) -> Bool { lines[key]?.wantsTurn(at: now) ?? false }

    /// Wakes the waiters of a slot that the store has freed.
    mutating func freed(_ slot: Holds.Slot, lane queueIndex: Int, holdingQueue: Int?) {
        update(slot.line) { $0.tokens.remove(slot.token) }
        reopen(slot.line)
        let key = LineKey(lane: queueIndex, line: slot.line)
        if let holdingQueue, now >= lines[key]?.emptyUntil ?? now { markParked(key, in: holdingQueue) }
    }

    mutating func freeSpares(of name: FlowLine, where isUnwanted: (Holds.Slot) -> Bool = { _ in true }) {
        guard let spares = resources[name]?.spares, !spares.isEmpty else { return }
        actions += spares.filter { isUnwanted($0.slot) }.map { .free($0.slot, lane: $0.lane) }
        resources[name]?.spares.removeAll { isUnwanted($0.slot) }
    }

    /// The names of all resources in use, in a repeatable order.
    var resourceNames: [FlowLine] {
        let names = resources.keys.map { (text: $0.text, name: $0) }
        return names.sorted { $0.text < $1.text }.map(\.name)
    }

    /// Until when a slot may pass from task to task.
    private static func expiry(of slot: Holds.Slot) -> MonotonicTime {
        slot.taken?.time.advanced(by: passingTime) ?? MonotonicTime(nanoseconds: .min)
    }
}
