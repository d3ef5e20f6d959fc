import ChardClient

/// A debounced burst, as `DuplicateScripts.burst` keeps it.
struct MemoryBurst {
    private var last: String?
    private var spare: String?
    private var sparePlace: UInt64 = 0
    private var previous: String?
    private var skipped: String?
    private var first: Int?
    private var due = 0
    private var late = 0
    private var isOver = false
    private var source: (channel: String, place: UInt64)?

    private var ran: String? { isOver ? last : previous }

    mutating func turn(of member: BurstMember, _ rule: Debounce, now: Int) -> BurstTurn {
        let turn = member.round == 0 ? join(member, rule, now: now) : comeBack(member, now: now)
        if let turn { return turn }
        last = member.name
        isOver = true
        return .run
    }

    /// Nil if the member ends the burst.
    private mutating func join(_ member: BurstMember, _ rule: Debounce, now: Int) -> BurstTurn? {
        if last != nil, !isOver, let source, source.channel == member.channel, source.place > member.place {
            if spare == nil || sparePlace < member.place { (spare, sparePlace) = (member.name, member.place) }
            return wait(max(due - now, 0) + 250)
        }
        previous = ran
        if isOver || first == nil {
            first = now
            spare = nil
        } else if let last, last != member.name {
            spare = last
            sparePlace = source?.place ?? 0
        }
        if spare == nil || source?.channel != member.channel { sparePlace = 0 }
        due = min(now + rule.wait.milliseconds, rule.atMost.map { (first ?? now) + $0.milliseconds } ?? .max)
        last = member.name
        isOver = false
        skipped = nil
        source = (member.channel, member.place)
        late = 0
        return due - now > 5 ? wait(due - now) : nil
    }

    private mutating func comeBack(_ member: BurstMember, now: Int) -> BurstTurn? {
        if member.name == ran || member.name == skipped || first == nil { return .run }
        if let ran, isOver || member.round > 1 && member.round < first ?? 0 { return .after(ran) }
        guard let other = last, other != member.name else {
            last = member.name
            return due - now > 5 ? wait(due - now) : nil
        }
        if let spare, spare != member.name { return .after(spare) }
        guard late < BurstMember.lateWaits else {
            skipped = other
            return nil
        }
        let time = max(due - now, 0) + 250 << min(late, 4)
        (spare, late) = (member.name, now < due ? 0 : late + 1)
        return wait(time)
    }

    mutating func remove(_ member: String) -> String? {
        if isOver { return last == member ? nil : last }
        if member == previous { return nil }
        guard member == last || member == spare else { return spare ?? last }
        if member != spare { last = spare }
        spare = nil
        return last
    }

    private func wait(_ milliseconds: Int) -> BurstTurn { .wait(.milliseconds(milliseconds), round: first ?? 1) }
}
