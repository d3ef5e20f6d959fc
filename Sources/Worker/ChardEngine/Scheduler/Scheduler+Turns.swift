import ChardIO
import DequeModule

/// From a slot of the worker to the start of a task.
extension Scheduler {
    /// A shorter wait or run is no more than the machine's delay.
    static let shortTime = Duration.milliseconds(100)
    /// No slot is kept for a token that is further away.
    private static let longestKeep = Duration.seconds(10)

    mutating func begin(_ turn: Turn) {
        var line = take(turn.key)
        line.state = .idle
        noteWait(of: turn, &line)
        if !line.wantsTurn(at: now) || obstacle(of: line) != nil {
            keepSlotIfOwed(to: line)
            toWake += line.resources
        } else if line.resources.isEmpty {
            startFirst(&line)
        } else {
            actions.append(.proceed(.acquire(request(for: &line))))
        }
        settle(line)
    }

    private mutating func request(for line: inout Line) -> Request {
        var request = Request(key: line.key, cost: line.first?.needs?.cost, sequence: sequence())
        request.catchesUpFrom = line.catchesUpFrom
        request.isFirst = line.isLimited || line.isParked || now < line.emptyUntil || facts(of: line.key.lane).isOrdered
        line.asking += 1
        for name in line.resources { update(name) { $0.asking += 1 } }
        guard let name = line.key.line.slots else { return request }
        update(name) { [needs = line.needs] resource in
            resource.limit = needs?.limit ?? resource.limit
            request.spare = resource.spares.popLast()?.slot
            if let spare = request.spare { resource.tokens.remove(spare.token) }
        }
        return request
    }

    /// A permit is for whichever message is first by now, so requests that finish out of order reorder nothing.
    mutating func grant(_ request: Request, _ slot: Holds.Slot?) {
        var line = take(request.key)
        if let slot {
            update(slot.line) { resource in
                resource.tokens.insert(slot.token)
                resource.limit = slot.taken?.limit
            }
        }
        end(request, &line)
        line.mostAsking += 1
        line.place = nil
        startFirst(&line)
        settle(line)
    }

    mutating func refuse(_ request: Request, _ refusal: Refusal) {
        var line = take(request.key)
        apply(refusal, to: &line, askedAt: request.sequence)
        end(request, &line)
        keepSlotIfOwed(to: line)
        settle(line)
    }

    private mutating func end(_ request: Request, _ line: inout Line) {
        line.asking -= 1
        for name in line.resources { update(name) { $0.asking -= 1 } }
        toWake += line.resources
    }

    mutating func startFirst(_ line: inout Line) {
        if let entry = line.fetched.popFirst() {
            line.fetchedRunning += 1
            fetchAheadIfQuick(&line)
            actions.append(.proceed(.start(entry, isFetched: true)))
        } else if line.isParkedNext, let holdingQueue = line.holdingQueue {
            line.tookHeld = false
            actions.append(.proceed(.fetch(Fetch(key: line.key, holdingQueue: holdingQueue, arrivals: line.arrivals))))
        } else if let entry = line.held.popFirst() {
            line.tookHeld = true
            actions.append(.proceed(.start(entry, isFetched: false)))
        }
    }

    /// The message is first again, so that the rest of its line is not fetched into memory meanwhile.
    mutating func putBack(_ entry: Entry, _ key: LineKey, isFetched: Bool, _ refusal: Refusal) {
        var line = take(key)
        if isFetched { line.fetched.prepend(entry) } else { line.hold(entry) }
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

    /// A rate limit allows no burst, so the starts that slow tasks have kept a line from are lost. Its tasks are older than
    /// those in the queue, so it then keeps a slot for three times as long.
    private func noteWait(of turn: Turn, _ line: inout Line) {
        guard now > turn.time.advanced(by: Self.shortTime) else { return }
        line.catchesUpFrom = now
        let lost = Duration.nanoseconds(now.nanoseconds(since: max(turn.time, line.lastEnd)))
        guard line.key.line.isRate, lost > Self.shortTime, now >= line.keepsSlotUntil else { return }
        line.keepsSlotUntil = now.advanced(by: lost * 3)
    }

    private mutating func keepSlotIfOwed(to line: Line) {
        guard let token = obstacle(of: line).flatMap({ resources[$0]?.refusal?.expectedAt }), !line.isEmpty,
            token < min(line.keepsSlotUntil, now.advanced(by: Self.longestKeep)),
            !keptSlots.contains(where: { $0.key == line.key })
        else { return }
        dispatch.resumed(lane: line.key.lane)
        keptSlots.append(Turn(line, scale: facts(of: line.key.lane).scale, at: now))
    }

    /// A slot is kept only while its line waits for a token, and only from queued messages.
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
