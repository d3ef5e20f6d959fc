import ChardClient

/// A burst of messages of a debounced task, of which only one runs. It follows the rules of `DuplicateScripts.burst`.
///
/// Members are identified by their names, and times are in milliseconds.
struct MemoryBurst {
    private enum Decision {
        /// The member gets this reply, and does not end the burst.
        case reply(BurstTurn)
        /// The member runs, and ends the burst.
        case runAsLast
    }

    /// A member that is due within this time runs at once.
    private static let minWait = 5
    /// How long after the burst is due the spare first checks on the last member.
    private static let spareDelay = 250
    /// How often that delay doubles while the last member is late.
    private static let maxDoublings = 4

    /// The latest member, which is to run when the burst is due.
    private var last: String?
    /// The channel that delivered the latest member, and that member's position on it.
    private var source: (channel: String, place: UInt64)?
    /// An earlier member that stays in the broker, and runs if the last one never does.
    private var spare: String?
    private var sparePlace: UInt64 = 0
    /// The member that ran for the previous burst.
    private var previous: String?
    /// A last member that was so late that the spare has run instead.
    private var skipped: String?
    /// When the burst began. This is also the number of its round.
    private var beganAt: Int?
    private var dueAt = 0
    /// How often the spare has waited since the burst was due.
    private var lateWaits = 0
    private var isOver = false

    /// The member that has run most recently.
    private var lastToRun: String? { isOver ? last : previous }

    /// Decides what a member does when it arrives, or when it comes back from a wait.
    mutating func turn(of member: BurstMember, _ rule: Debounce, now: Int) -> BurstTurn {
        let isNew = member.round == 0
        let decision = isNew ? join(member, rule: rule, now: now) : comeBack(member, now: now)
        switch decision {
        case .reply(let turn):
            return turn
        case .runAsLast:
            last = member.name
            isOver = true
            return .run
        }
    }

    /// Adds a new member.
    private mutating func join(_ member: BurstMember, rule: Debounce, now: Int) -> Decision {
        guard isOvertaken(member) else {
            makeLast(member, rule: rule, now: now)
            return waitUntilDue(now: now)
        }

        if spare == nil || sparePlace < member.place {
            spare = member.name
            sparePlace = member.place
        }
        return wait(max(dueAt - now, 0) + Self.spareDelay)
    }

    /// Whether the last member was delivered after this one. That happens because a worker sends its requests
    /// concurrently.
    private func isOvertaken(_ member: BurstMember) -> Bool {
        guard last != nil, !isOver, let source else { return false }
        return source.channel == member.channel && source.place > member.place
    }

    /// Makes a member the last one of the current burst or of a new one, and postpones the burst.
    private mutating func makeLast(_ member: BurstMember, rule: Debounce, now: Int) {
        previous = lastToRun
        if isOver || beganAt == nil {
            beganAt = now
            spare = nil
        } else if let last, last != member.name {
            spare = last
            sparePlace = source?.place ?? 0
        }
        if spare == nil || source?.channel != member.channel { sparePlace = 0 }

        dueAt = now + rule.wait.milliseconds
        if let atMost = rule.atMost {
            dueAt = min(dueAt, (beganAt ?? now) + atMost.milliseconds)
        }

        last = member.name
        isOver = false
        skipped = nil
        source = (member.channel, member.place)
        lateWaits = 0
    }

    /// Handles a member whose wait is over.
    private mutating func comeBack(_ member: BurstMember, now: Int) -> Decision {
        guard let beganAt, member.name != lastToRun, member.name != skipped else { return .reply(.run) }

        let isFromEarlierBurst = member.round > 1 && member.round < beganAt
        if let lastToRun, isOver || isFromEarlierBurst { return .reply(.after(lastToRun)) }

        guard let laterMember = last, laterMember != member.name else {
            last = member.name
            return waitUntilDue(now: now)
        }
        if let spare, spare != member.name { return .reply(.after(spare)) }

        // This member is the spare. It waits a limited number of times for the last member, and then runs instead.
        guard lateWaits < BurstMember.lateWaits else {
            skipped = laterMember
            return .runAsLast
        }
        let delay = max(dueAt - now, 0) + (Self.spareDelay << min(lateWaits, Self.maxDoublings))
        spare = member.name
        lateWaits = now < dueAt ? 0 : lateWaits + 1
        return wait(delay)
    }

    /// Removes a member that will not run, and returns the member that replaces it, if any.
    mutating func remove(_ member: String) -> String? {
        if isOver { return last == member ? nil : last }
        if member == previous { return nil }
        guard member == last || member == spare else { return spare ?? last }

        if member != spare { last = spare }
        spare = nil
        return last
    }

    private func waitUntilDue(now: Int) -> Decision {
        dueAt - now > Self.minWait ? wait(dueAt - now) : .runAsLast
    }

    private func wait(_ milliseconds: Int) -> Decision {
        .reply(.wait(.milliseconds(milliseconds), round: beganAt ?? 1))
    }
}
