import ChardIO
import DequeModule

/// Takes a turn from its slot of the worker to the start of a task.
extension Scheduler {
    /// A wait or a run that is shorter than this is within the machine's normal scheduling delay.
    static let shortTime = Duration.milliseconds(100)
    /// No slot is kept for a token that is further away.
    private static let maxKeepTime = Duration.seconds(10)
    /// A line keeps a slot for this many times as long as it has waited for one.
    private static let keepTimeFactor = 3

    /// Starts a turn that has a slot. The turn requests a permit, starts a message, or ends because its line cannot
    /// move.
    mutating func begin(_ turn: Turn) {
        var line = take(turn.key)
        line.state = .idle
        compensateWait(of: turn, in: &line)
        if !line.wantsTurn(at: now) || obstacle(of: line) != nil {
            keepSlotIfOwed(to: line)
            toWake += line.resources
        } else if line.resources.isEmpty {
            startFirst(&line)
        } else {
            actions.append(.proceed(.acquire(beginRequest(for: &line))))
        }
        settle(line)
    }

    /// Creates a line's request for a permit, and records that it is under way.
    private mutating func beginRequest(for line: inout Line) -> Request {
        var request = Request(key: line.key, cost: line.first?.needs?.cost, sequence: sequence())
        request.catchesUpFrom = line.catchesUpFrom
        request.isFirst =
            line.isLimited || line.isParked || now < line.emptyUntil || facts(of: line.key.lane).isOrdered
        line.asking += 1
        for name in line.resources { update(name) { $0.asking += 1 } }
        if let name = line.key.line.serverTurns {
            // Such a request waits in its slot, so the other lines and messages wait in the scheduler.
            update(name) { $0.limit = ServerNeeds.maxAsking }
            line.maxAsking = 1
            line.askingSince = line.askingSince ?? now
            request.since = line.askingSince
        }

        guard let name = line.key.line.slots else { return request }
        update(name) { [needs = line.needs] resource in
            resource.limit = needs?.limit ?? resource.limit
            request.spare = resource.spares.popLast()?.slot
            if let spare = request.spare { resource.tokens.remove(spare.token) }
        }
        return request
    }

    /// Starts the line's first message with a permit. The permit is for whichever message is first by now, so requests
    /// that finish out of order reorder nothing.
    mutating func grant(_ request: Request, _ slot: Holds.Slot?) {
        var line = take(request.key)
        if let slot {
            update(slot.line) { resource in
                resource.tokens.insert(slot.token)
                resource.limit = slot.taken?.limit
            }
        }
        endRequest(of: &line)
        line.maxAsking += 1
        line.place = nil
        line.askingSince = nil
        startFirst(&line)
        settle(line)
    }

    mutating func refuse(_ request: Request, _ refusal: Refusal) {
        var line = take(request.key)
        apply(refusal, to: &line, askedAt: request.sequence)
        endRequest(of: &line)
        keepSlotIfOwed(to: line)
        settle(line)
    }

    /// Records that a request is no longer under way.
    private mutating func endRequest(of line: inout Line) {
        line.asking -= 1
        for name in line.resources { update(name) { $0.asking -= 1 } }
        toWake += line.resources
    }

    /// Starts the line's first message, or fetches it if it is parked.
    mutating func startFirst(_ line: inout Line) {
        if let entry = line.fetched.popFirst() {
            line.fetchedRunning += 1
            fetchAheadIfQuick(&line)
            actions.append(.proceed(.start(entry, isFetched: true)))
        } else if line.isReadAheadNext {
            let entry = line.readAhead.removeFirst()
            line.fetchedRunning += 1
            line.source = entry.holdingQueue.map(Int.init) ?? line.source
            line.isSourceOverflow = true
            actions.append(.proceed(.start(entry, isFetched: true)))
        } else if line.isParkedNext, let holdingQueue = line.holdingQueue {
            line.tookHeld = false
            // The replies to two fetches could pass each other.
            if line.key.line.isOverflow { line.asking += 1 }
            actions.append(.proceed(.fetch(Fetch(key: line.key, holdingQueue: holdingQueue, arrivals: line.arrivals))))
        } else if let entry = line.held.popFirst() {
            line.tookHeld = true
            actions.append(.proceed(.start(entry, isFetched: false)))
        }
    }

    /// Makes a message the first of its line again, so that the rest of the line is not fetched into memory meanwhile.
    mutating func putBack(_ entry: Entry, _ key: LineKey, isFetched: Bool, _ refusal: Refusal) {
        var line = take(key)
        if !isFetched {
            line.hold(entry)
        } else if line.isSourceOverflow, line.holdingQueue == nil, line.promotedCount == 0 {
            line.readAhead.prepend(entry)
        } else {
            line.fetched.prepend(entry)
        }
        apply(refusal, to: &line, askedAt: sequence())
        settle(line)
    }

    mutating func finish(_ key: LineKey, wasFetched: Bool, after time: Duration) {
        guard lines[key] != nil else { return }
        var line = take(key)
        if wasFetched { line.fetchedRunning -= 1 }
        line.lastEnd = now
        line.wasLastRunShort = time < Self.shortTime
        settle(line)
    }

    // MARK: Kept slots

    /// Lets a rate-limited line keep a slot after its turn has waited long for one.
    ///
    /// A rate limit allows no burst, so the starts that the line has missed behind slow tasks are lost. Its tasks are
    /// older than those in the queue, so it then keeps a slot for three times as long as it has waited.
    private func compensateWait(of turn: Turn, in line: inout Line) {
        guard now > turn.time.advanced(by: Self.shortTime) else { return }
        line.catchesUpFrom = now
        let lost = Duration.nanoseconds(now.nanoseconds(since: max(turn.time, line.lastEnd)))
        guard line.key.line.isRate, lost > Self.shortTime, now >= line.keepsSlotUntil else { return }
        line.keepsSlotUntil = now.advanced(by: lost * Self.keepTimeFactor)
    }

    /// Takes a slot for a line that may keep one, if its next token is expected soon.
    private mutating func keepSlotIfOwed(to line: Line) {
        guard !line.isEmpty, let name = obstacle(of: line), let nextToken = resources[name]?.refusal?.expectedAt else {
            return
        }
        guard nextToken < min(line.keepsSlotUntil, now.advanced(by: Self.maxKeepTime)) else { return }
        guard !keptSlots.contains(where: { $0.key == line.key }) else { return }

        dispatch.resumed(lane: line.key.lane)
        keptSlots.append(Turn(line, scale: facts(of: line.key.lane).scale, at: now))
    }

    /// Frees the kept slots that are no longer justified. A slot is kept only while its line waits for a token, and
    /// only queued messages wait for it.
    mutating func releaseKeptSlots() {
        for turn in exchange(&keptSlots, with: []) {
            let line = lines[turn.key]
            if case .waiting = line?.state, now < line?.keepsSlotUntil ?? now, dispatch.mayKeepSlot(for: turn) {
                keptSlots.append(turn)
            } else {
                dispatch.finished(lane: turn.key.lane)
            }
        }
    }
}
