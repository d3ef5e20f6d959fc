/// What all workers agree on for flow control: slots, budgets, holding queues, claims, bursts and pauses.
///
/// Each method is one atomic step. Everything that a worker holds here expires unless the worker renews it (G9).
package protocol HoldStore: LineStore, ThrottleStore {
    // MARK: Pauses and rules set at run time

    func entries() async throws -> [String: String]
    /// - Parameter text: Nil deletes the entry.
    func setEntry(_ text: String?, named name: String) async throws

    // MARK: Concurrency slots

    func take(_ request: SlotRequest) async throws -> SlotAcquisition
    /// Renews a slot, even if the store has lost it.
    func keep(_ token: String, _ line: FlowLine) async throws
    /// Frees a slot. Returns the line's holding queue in this queue, if it has one.
    @discardableResult
    func free(_ token: String, _ line: FlowLine, of queue: String) async throws -> Int?
    func taken(_ line: FlowLine) async throws -> Int

    // MARK: Holding queues

    /// The holding queues that no line has. Nil if another worker has asked recently.
    func closedHoldingQueues(of queue: String) async throws -> [Int]?
    /// How many holding queues each queue has; nil if the store does not know the queue.
    func holdingQueueCounts(of queues: [String]) async throws -> [Int?]
    /// Records the holding queues that exist in the broker.
    ///
    /// - Parameter hasForgotten: Whether the store has lost its data, so that slots may be in use without its knowledge.
    func open(_ queue: String, holdingQueues: Int, filled: [Int], hasLostData: Bool) async throws

    /// Takes or renews a lock. Returns whether the owner has it.
    func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool
    func unlock(_ name: String, of owner: String) async throws

    // MARK: Unique tasks

    func claim(_ key: String) async throws -> Claim?
    /// Writes a claim if the stored one has the token and state of `expected`.
    ///
    /// - Parameters:
    ///   - lifetime: How long it is stored.
    ///   - listedFor: How long `claimKeys` lists it.
    func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap
    /// `swapClaim` for a task that starts, and `watch` if that succeeds. It saves a round trip.
    func startClaim(_ change: ClaimChange, from expected: Claim?, watching run: String?) async throws -> ClaimSwap
    /// `swapClaim` for a task that has ended, and `close`. Returns whether it has followers; if not, it calls `unwatch`.
    func endClaim(
        _ change: ClaimChange,
        from held: Claim,
        closingFor time: Duration,
        watched run: String?
    ) async throws -> Bool
    func claimKeys(from offset: Int, count: Int) async throws -> [String]

    // MARK: Debouncing

    func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn
    /// A member ends without running. Returns the member that takes its place.
    func leaveBurst(_ key: String, member: String) async throws -> String?

    // MARK: Dropped duplicates that wait for a result

    /// Adds a follower, unless the task has ended or follows another one itself.
    ///
    /// - Parameter time: How long it is remembered whom the follower follows.
    func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following
    /// Records for a while that the task has ended, so that no more followers are added.
    func close(_ id: String, succeeded: Bool, for time: Duration) async throws
    /// The first thousand.
    func followers(of id: String) async throws -> [String]
    /// Removes followers. Returns whether more are waiting.
    func answered(_ followers: [String], of id: String) async throws -> Bool

    /// Lists a task, if it has followers, so that `dueOriginals` returns it after `delay` at the earliest.
    ///
    /// - Parameter isSilent: Whether the task will store no result, so that it is overdue as soon as it is due.
    func watchOriginal(_ original: FollowedTask, in queue: String, after delay: Duration, isSilent: Bool) async throws
    /// One page of the listed tasks that are due. Each is due again after a tenth of the time that it has been listed.
    /// Nil if none is listed.
    func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]?
    /// Removes a task from the list unless it has followers. Returns whether it was removed.
    func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool

    /// Takes or renews a lease for a run that the broker would not deliver again.
    func watch(_ run: String, in queue: String) async throws
    func unwatch(_ run: String, in queue: String) async throws
    /// Up to a hundred runs whose lease has expired.
    func lapsedRuns(in queue: String) async throws -> [String]
}

package enum HoldLimits {
    /// How long a hold outlives a worker that has stopped renewing it.
    package static let lease = Duration.seconds(10)
    /// Holding queues per queue. Further lines share them.
    package static let holdingQueues = 1100
    /// Lines with a key share theirs earlier, so that rate limits and pauses get their own.
    package static let holdingQueuesOfLimits = 1000
    /// How long a line stays open after an arrival, and after a sign that a worker holds one of its messages.
    package static let (openAfterArrival, openWhileHeld) = (Duration.seconds(1), Duration.seconds(30))
    /// A queue that has waited this long for a slot gets the next one, unless it stops asking.
    package static let (queueTurn, queueTurnLifetime) = (Duration.seconds(1), Duration.milliseconds(2500))
}

package struct SlotRequest: Sendable {
    package var token: String
    package var line: FlowLine
    package var queue: String
    package var limit: Int
    /// Whether it is for the first message of the line, which parked messages do not precede.
    package var isFirst = false
    /// Who gets the next slot if this request is refused for long. Nil for the queue.
    package var contender: String?

    package init(token: String, line: FlowLine, queue: String, limit: Int) {
        self.token = token
        self.line = line
        self.queue = queue
        self.limit = limit
    }
}

package enum SlotAcquisition: Sendable, Hashable {
    case taken
    case full
    /// Other messages are parked in this holding queue.
    case behind(Int)
    /// The store does not know the queue.
    case unknown
    /// The store has lost its data, and running tasks have not registered again yet.
    case notNow
}

/// The arguments of `swapClaim`.
package struct ClaimChange: Sendable {
    package var key: String
    package var claim: Claim
    package var lifetime: Duration
    package var listedFor: Duration

    package init(_ key: String, to claim: Claim, lifetime: Duration, listedFor: Duration) {
        self.key = key
        self.claim = claim
        self.lifetime = lifetime
        self.listedFor = listedFor
    }
}

package enum ClaimSwap: Sendable, Hashable {
    case swapped
    case found(Claim?)
}

package struct BurstMember: Sendable {
    /// How often the spare waits for a last member that is late, before it runs instead.
    ///
    /// These are counted, not timed, because no member can come back while the workers are down.
    package static let lateWaits = 6

    /// Ends the name of a member that will store no result.
    package static let silentSuffix = "\tsilent"

    /// The task's id, and after a tab a suffix if other messages may have the same id.
    package var name: String
    /// The burst that it joined: 0 for a new arrival, 1 if that is unknown.
    package var round: Int
    /// The channel that delivered it, and its place there. A worker asks for several messages at once, in no order.
    package var channel: String
    package var place: UInt64

    package init(name: String, round: Int, channel: String, place: UInt64) {
        self.name = name
        self.round = round
        self.channel = channel
        self.place = place
    }

    package static func taskID(of name: String) -> String { String(name.prefix { $0 != "\t" }) }
}

package enum BurstTurn: Sendable, Hashable {
    case run
    case wait(Duration, round: Int)
    /// It is dropped, and gets the result of this member.
    case after(String)
}

/// A dropped duplicate. It is listed even if it wants no result, because others may follow it.
package struct Follower: Sendable, Hashable {
    package var id: String
    package var wantsResult = true

    package init(id: String, wantsResult: Bool = true) {
        self.id = id
        self.wantsResult = wantsResult
    }

    /// As it is stored.
    package var text: String { wantsResult ? id : "\t\(id)" }
}

extension Follower {
    package init(text: String) { self.init(id: String(text.trimmingPrefix("\t")), wantsResult: !text.hasPrefix("\t")) }
}

/// A task whose result dropped duplicates are waiting for.
package struct FollowedTask: Sendable, Hashable {
    package static let page = 100
    /// After this time without a result, the task is overdue. The list of its followers is stored for a day longer.
    package static let patience = Duration.seconds(6 * 86_400)
    /// The time between two checks for its result.
    package static let intervals = Duration.seconds(3)...Duration.seconds(600)

    package var task: String
    package var id: String

    package init(task: String, id: String) {
        self.task = task
        self.id = id
    }
}

package enum Following: Sendable, Hashable {
    case added
    case ended(FollowedEnd)
    /// The task was dropped for this one.
    case forwarded(to: String)
}

/// The end of a task that a duplicate wanted to follow.
package struct FollowedEnd: Sendable, Hashable {
    package var succeeded: Bool
    package var age: Duration

    package init(succeeded: Bool, age: Duration) {
        self.succeeded = succeeded
        self.age = age
    }
}
