import ChardIO

/// How much run time each key has had in one lane of this worker. It is pure.
///
/// This is start-time fair queuing: the key with the least weighted run time goes next, and an idle key begins level with that
/// one, so that idleness earns no credit. Every worker can fetch from every line, so shares that are fair in each worker are
/// fair over all of them, without a request to Redis. Times are seconds.
struct FairShares {
    /// The lower one goes first.
    private struct Standing: Comparable {
        var rank: Int
        var usage: Double

        static func < (a: Self, b: Self) -> Bool { (b.rank, a.usage) < (a.rank, b.usage) }
    }

    private struct Account {
        /// As of `time`.
        var usage: Double
        var time: Double
        var running = 0
        var turns = 0
        /// How fast its running tasks add to `usage`.
        var rate = 0.0
        var isNew = true

        mutating func advance(to now: Double) { (usage, time) = (usage + rate * (now - time), now) }
    }

    /// The most credit that a key keeps, for example while its limit holds it to fewer slots than its share.
    private static let longestLag = 1.0
    /// Each running task counts as this much more, so that slots that become free together go to different keys.
    private static let startCost = 0.001

    private var accounts: [String: Account] = [:]
    /// The usage of a new key.
    private var level = 0.0
    private var nextSweep = 0.0

    /// The index of the share that goes next. Of equal ones, that is the first.
    func first(of shares: [Share], at now: MonotonicTime) -> Int? {
        guard shares.count > 1 else { return shares.indices.first }
        let standings = shares.map { standing(of: $0, at: now) }
        return standings.indices.min { standings[$0] < standings[$1] }
    }

    private func standing(of share: Share, at now: MonotonicTime) -> Standing {
        var usage = level
        if var account = accounts[share.key] {
            account.advance(to: now.seconds)
            usage = max(account.usage, level - Self.longestLag) + account.rate * Self.startCost
        }
        return Standing(rank: share.rank ?? .max, usage: usage)
    }

    /// A turn begins to wait. Its place is fixed now, so that keys with no lead start in the order of their arrival.
    mutating func addTurn(of share: Share, at now: MonotonicTime) {
        var account = accounts[share.key] ?? Account(usage: level, time: now.seconds)
        if account.running + account.turns == 0 { account.usage = max(account.usage, level) }
        account.turns += 1
        accounts[share.key] = account
    }

    mutating func removeTurn(of share: Share) { accounts[share.key]?.turns -= 1 }

    /// The share has won a slot.
    mutating func begin(_ share: Share, at now: MonotonicTime) {
        var account = accounts[share.key] ?? Account(usage: level, time: now.seconds)
        account.turns = max(0, account.turns - 1)
        account.advance(to: now.seconds)
        account.usage = max(account.usage, level - Self.longestLag)
        (account.running, account.rate) = (account.running + 1, account.rate + 1 / share.weight)
        (accounts[share.key], level) = (account, max(level, account.usage))
    }

    /// - Parameters:
    ///   - unused: The part of its time in the slot in which no task ran.
    ///   - waiting: The messages and turns that wait in the lane.
    mutating func end(_ share: Share, unused: Duration, waiting: Int, at now: MonotonicTime) {
        guard var account = accounts[share.key] else { return }
        account.advance(to: now.seconds)
        account.usage -= unused / .seconds(1) / share.weight
        account.running -= 1
        account.rate = account.running == 0 ? 0 : account.rate - 1 / share.weight
        // Otherwise an endless stream of new keys would keep the level down, and pass the others for ever.
        if exchange(&account.isNew, with: false) { level += max(0, account.usage - level) / Double(waiting + 1) }
        accounts[share.key] = account
        sweep(at: now.seconds, isIdle: waiting == 0)
    }

    /// Forgets the keys that are no further ahead than a new one. A key that is only waiting for its turn is ahead.
    private mutating func sweep(at now: Double, isIdle: Bool) {
        guard now >= nextSweep else { return }
        nextSweep = now + Self.longestLag
        accounts = accounts.filter { _, account in
            let idleTime = now - account.time
            return account.running + account.turns > 0 || idleTime < Self.longestLag
                || account.usage > level && (!isIdle || idleTime < 60)
        }
    }
}

extension MonotonicTime {
    fileprivate var seconds: Double { Double(nanoseconds) / 1e9 }
}
