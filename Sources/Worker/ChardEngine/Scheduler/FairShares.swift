import ChardIO

/// Tracks how much run time each fairness key has had in one queue of this worker, and picks the key that goes next.
///
/// This is start-time fair queuing: the key with the least weighted run time goes next, and an idle key begins level
/// with that one, so that idleness earns no credit. Every worker can fetch from every line, so shares that are fair in
/// each worker are fair over all of them, without a request to Redis. Times are seconds.
struct FairShares {
    /// A key's position in the competition for a slot. The lower standing goes first: the higher rank, and then the
    /// lower usage.
    private struct Standing: Comparable {
        var rank: Int
        var usage: Double

        static func < (a: Self, b: Self) -> Bool { (b.rank, a.usage) < (a.rank, b.usage) }
    }

    private struct Account {
        /// The key's weighted run time, as of `time`.
        var usage: Double
        var time: Double
        var running = 0
        /// How many of the key's turns are waiting.
        var turns = 0
        /// How fast the key's running tasks add to `usage`.
        var rate = 0.0
        /// The part of `rate` that is not charged.
        var pausedRate = 0.0
        /// Whether none of the key's tasks has ended yet.
        var isNew = true

        mutating func advance(to now: Double) {
            usage += max(0, rate - pausedRate) * (now - time)
            time = now
        }
    }

    /// The most credit that a key keeps, for example while its limit holds it to fewer slots than its share.
    private static let maxLag = 1.0
    /// Each running task counts as this much more, so that slots that become free together go to different keys.
    private static let startCost = 0.001
    /// How long an idle queue remembers a key that is ahead.
    private static let idleMemory = 60.0

    private var accounts: [String: Account] = [:]
    /// The usage with which a new key starts.
    private var level = 0.0
    private var nextSweep = 0.0

    /// The index of the share that goes next. Among equal shares, the first one wins.
    func first(of shares: [Share], at now: MonotonicTime) -> Int? {
        guard shares.count > 1 else { return shares.indices.first }
        let standings = shares.map { standing(of: $0, at: now) }
        return standings.indices.min { standings[$0] < standings[$1] }
    }

    private func standing(of share: Share, at now: MonotonicTime) -> Standing {
        var usage = level
        if var account = accounts[share.key] {
            account.advance(to: now.seconds)
            usage = max(account.usage, level - Self.maxLag) + account.rate * Self.startCost
        }
        return Standing(rank: share.rank ?? .max, usage: usage)
    }

    /// Records that a turn begins to wait. Its usage is fixed now, so that keys with no lead start in the order of
    /// their arrival.
    mutating func addTurn(of share: Share, at now: MonotonicTime) {
        var account = accounts[share.key] ?? Account(usage: level, time: now.seconds)
        if account.running + account.turns == 0 { account.usage = max(account.usage, level) }
        account.turns += 1
        accounts[share.key] = account
    }

    mutating func removeTurn(of share: Share) { accounts[share.key]?.turns -= 1 }

    /// Records that a share has won a slot.
    mutating func begin(_ share: Share, at now: MonotonicTime) {
        var account = accounts[share.key] ?? Account(usage: level, time: now.seconds)
        account.turns = max(0, account.turns - 1)
        account.advance(to: now.seconds)
        account.usage = max(account.usage, level - Self.maxLag)
        account.running += 1
        account.rate += 1 / share.weight
        accounts[share.key] = account
        level = max(level, account.usage)
    }

    /// Stops charging a share for a task that only waits in its slot, or starts again.
    mutating func setPaused(_ isPaused: Bool, _ share: Share, at now: MonotonicTime) {
        guard var account = accounts[share.key] else { return }
        account.advance(to: now.seconds)
        account.pausedRate = max(0, account.pausedRate + (isPaused ? 1 : -1) / share.weight)
        accounts[share.key] = account
    }

    /// Records that a share has left its slot.
    ///
    /// - Parameters:
    ///   - unused: The part of the time in the slot in which no task ran.
    ///   - waiting: How many messages and turns wait in the queue.
    mutating func end(_ share: Share, unused: Duration, waiting: Int, at now: MonotonicTime) {
        guard var account = accounts[share.key] else { return }
        account.advance(to: now.seconds)
        account.usage -= unused / .seconds(1) / share.weight
        account.running -= 1
        account.rate = account.running == 0 ? 0 : account.rate - 1 / share.weight

        // A new key raises the level. Otherwise an endless stream of new keys would keep it down, and pass the others
        // forever.
        if exchange(&account.isNew, with: false) { level += max(0, account.usage - level) / Double(waiting + 1) }
        accounts[share.key] = account
        sweep(at: now.seconds, isIdle: waiting == 0)
    }

    /// Forgets the keys that are no further ahead than a new one. A key that is only waiting for its turn is ahead.
    private mutating func sweep(at now: Double, isIdle: Bool) {
        guard now >= nextSweep else { return }
        nextSweep = now + Self.maxLag
        accounts = accounts.filter { _, account in
            let idleTime = now - account.time
            return account.running + account.turns > 0 || idleTime < Self.maxLag
                || (account.usage > level && (!isIdle || idleTime < Self.idleMemory))
        }
    }
}

extension MonotonicTime {
    fileprivate var seconds: Double { Double(nanoseconds) / 1e9 }
}
