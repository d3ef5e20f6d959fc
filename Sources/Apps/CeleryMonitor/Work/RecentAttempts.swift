import Foundation

/// The attempts of the last five minutes, counted by task name, worker and version in steps of ten seconds. It reads no
/// clock.
struct RecentAttempts: Sendable {
    /// The periods that rules look at, in seconds. A frequent task may have just begun to fail, and a rare one fails
    /// rarely.
    static let periods = [20.0, 60, 300]
    private static let step = 10.0
    private static let maxCells = 20_000

    struct Key: Sendable, Hashable {
        var name: String
        var worker: String
        var version: String?
    }

    /// Counts of attempts by how they ended.
    struct Tally: Sendable {
        var succeeded = 0
        var failed = 0
        var retried = 0
        var polled = 0
        /// Starts minus ends. Those runs go on, or have ended without an event, as after `Ignore` or `replace`.
        var unreported = 0
        /// The times of the first and the last failed attempt.
        var first = Double.infinity
        var last = -Double.infinity

        /// Attempts that failed, whether or not they are retried.
        var bad: Int { failed + retried }
        /// The attempts that succeeded, failed or were retried.
        var total: Int { succeeded + bad }
        /// The share of `total` that is `bad`.
        var share: Double { total == 0 ? 0 : Double(bad) / Double(total) }

        static func + (lhs: Tally, rhs: Tally) -> Tally {
            Tally(
                succeeded: lhs.succeeded + rhs.succeeded,
                failed: lhs.failed + rhs.failed,
                retried: lhs.retried + rhs.retried,
                polled: lhs.polled + rhs.polled,
                unreported: lhs.unreported + rhs.unreported,
                first: min(lhs.first, rhs.first),
                last: max(lhs.last, rhs.last)
            )
        }
    }

    /// An exception type, with the last task that raised it.
    struct Cause: Sendable {
        var exception: String?
        var id: String
        var time: Double
        /// A count in which recent attempts weigh more.
        var weight = 1.0

        func weight(at now: Double) -> Double { weight * exp(min(0, time - now) / 60) }
    }

    /// A tally for each step, by the step's start.
    struct Steps: Sendable {
        fileprivate var tallies: [Double: Tally] = [:]

        /// The sum since a time, including the whole step in which that time lies.
        func tally(since time: Double) -> Tally {
            var sum = Tally()
            for (start, tally) in tallies where start + RecentAttempts.step > time { sum = sum + tally }
            return sum
        }

        mutating func add(_ other: Steps) { tallies.merge(other.tallies, uniquingKeysWith: +) }
    }

    /// The counts and the latest exception types of one key.
    struct Cell: Sendable {
        var steps = Steps()
        fileprivate var causes: [Cause] = []

        fileprivate mutating func add(_ tally: Tally, at time: Double, of attempt: Attempt?) {
            let start = (time / RecentAttempts.step).rounded(.down) * RecentAttempts.step
            steps.tallies[start] = steps.tallies[start, default: Tally()] + tally
            guard let attempt, tally.bad > 0 else { return }

            var cause = Cause(exception: attempt.exception, id: attempt.id, time: attempt.time)
            if let index = causes.firstIndex(where: { $0.exception == cause.exception }) {
                cause.weight += causes.remove(at: index).weight(at: cause.time)
            } else if causes.count >= 4 {
                causes.removeFirst()
            }
            causes.append(cause)
        }
    }

    private(set) var cells: [Key: Cell] = [:]

    mutating func add(_ attempt: Attempt) {
        var tally = Tally(first: attempt.time, last: attempt.time)
        switch attempt.outcome {
        case .succeeded: tally = Tally(succeeded: 1)
        case .failed: tally.failed = 1
        case .retried: tally.retried = 1
        case .polled: tally.polled = 1
        case .throttled: tally = Tally()
        // A killed child may be another task's fault, which `ChildMemory` decides.
        case .killed: tally = Tally()
        }
        tally.unreported = -1
        let key = Key(name: attempt.name, worker: attempt.worker, version: attempt.version)
        add(tally, to: key, at: attempt.time, of: attempt)
    }

    mutating func addStart(_ key: Key, at time: Double) { add(Tally(unreported: 1), to: key, at: time, of: nil) }

    private mutating func add(_ tally: Tally, to key: Key, at time: Double, of attempt: Attempt?) {
        var key = key
        if cells.count >= Self.maxCells, cells[key] == nil {
            // Beyond the limit, an attempt still counts for its name, but not for its worker or version.
            key = Key(name: key.name, worker: "")
            guard cells.count < Self.maxCells + 2000 || cells[key] != nil else { return }
        }
        cells[key, default: Cell()].add(tally, at: time, of: attempt)
    }

    mutating func expire(now: Double) {
        let limit = now - (Self.periods.last ?? 0) - Self.step
        cells = cells.compactMapValues { cell in
            guard cell.steps.tallies.keys.contains(where: { $0 <= limit }) else { return cell }
            var cell = cell
            cell.steps.tallies = cell.steps.tallies.filter { $0.key > limit }
            return cell.steps.tallies.isEmpty ? nil : cell
        }
    }

    /// The counts of these cells, by task name.
    func byName(_ keys: some Sequence<Key>) -> [String: Steps] {
        var stepsByName: [String: Steps] = [:]
        for key in keys { stepsByName[key.name, default: Steps()].add(cells[key]?.steps ?? Steps()) }
        return stepsByName
    }

    /// The most frequent recent exception of these cells.
    func cause(_ keys: some Sequence<Key>, now: Double) -> Cause? {
        let byType = Dictionary(grouping: keys.flatMap { cells[$0]?.causes ?? [] }, by: \.exception)
        let weighted = byType.values.map { causes in
            (causes: causes, weight: causes.reduce(0.0) { $0 + $1.weight(at: now) })
        }
        let heaviest = weighted.max { $0.weight < $1.weight }
        return heaviest?.causes.max { $0.time < $1.time }
    }
}

extension RecentAttempts {
    /// The sum of the attempts under these keys, from a time in seconds since 1970.
    func total(of keys: [Key], since: Double) -> Tally {
        keys.reduce(Tally()) { sum, key in sum + (cells[key]?.steps.tally(since: since) ?? Tally()) }
    }
}
