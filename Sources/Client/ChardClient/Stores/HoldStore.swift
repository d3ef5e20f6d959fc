/// The state that all workers share for flow control: slots, budgets, holding queues, claims, bursts and pauses.
///
/// Each method is one atomic step. Everything that a worker holds here expires unless the worker renews it (G9).
package protocol HoldStore: LineStore, ThrottleStore, TurnStore {
    // MARK: Pauses and rules set at run time

    /// All pauses and rules that were set at run time, by name.
    func entries() async throws -> [String: String]
    /// Sets a pause or a rule, or deletes it if `text` is nil.
    func setEntry(_ text: String?, named name: String) async throws

    // MARK: Concurrency slots

    /// Takes a slot of a concurrency limit, if one is free.
    func take(_ request: SlotRequest) async throws -> SlotAcquisition
    /// Renews a slot, even if the store has lost it.
    func keep(_ token: String, _ line: FlowLine) async throws
    /// Frees a slot. Returns the line's holding queue in this queue, if it has one.
    @discardableResult
    func free(_ token: String, _ line: FlowLine, of queue: String) async throws -> Int?
    /// The number of a line's slots that are in use.
    func taken(_ line: FlowLine) async throws -> Int

    // MARK: Holding queues

    /// The holding queues that are assigned to no line, or nil if another worker has asked recently.
    func closedHoldingQueues(of queue: String) async throws -> [Int]?
    /// How many holding queues each queue has. An element is nil if the store does not know that queue.
    func holdingQueueCounts(of queues: [String]) async throws -> [Int?]
    /// Records the holding queues that exist in the broker.
    ///
    /// - Parameter hasLostData: Whether the store has lost its data, so that slots may be in use without a record.
    func open(_ queue: String, holdingQueues: Int, filled: [Int], hasLostData: Bool) async throws

    /// Takes or renews a lock for `time`. Returns whether `owner` now holds it.
    func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool
    func unlock(_ name: String, of owner: String) async throws

    // MARK: Unique tasks

    /// Reads the claim of a unique task's key.
    func claim(_ key: String) async throws -> Claim?
    /// Writes a claim if the stored one has the token and state of `expected`.
    ///
    /// - Parameters:
    ///   - lifetime: How long the claim is stored.
    ///   - listedFor: How long `claimKeys` lists the claim.
    func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap
    /// Combines `swapClaim` for a task that has ended with `close`. This saves a round trip.
    ///
    /// - Returns: Whether the task has followers.
    func endClaim(_ change: ClaimChange, from held: Claim, closingFor time: Duration) async throws -> Bool
    /// Returns a page of the keys that have a listed claim.
    func claimKeys(from offset: Int, count: Int) async throws -> [String]

    // MARK: Debouncing

    /// Adds a message to the burst of its key, or checks on it again, and decides whether it runs, waits or is dropped.
    func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn
    /// Removes a member that has ended without running. Returns the member that replaces it.
    func leaveBurst(_ key: String, member: String) async throws -> String?

    // MARK: Dropped duplicates that wait for a result

    /// Adds a follower, unless the task has ended or follows another one itself.
    ///
    /// - Parameter time: How long the store remembers which task the follower follows.
    func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following
    /// Records for a while that the task has ended, so that no more followers are added.
    func close(_ id: String, succeeded: Bool, for time: Duration) async throws
    /// The first thousand followers of a task.
    func followers(of id: String) async throws -> [String]
    /// Removes followers that have received their result. Returns whether more are waiting.
    func answered(_ followers: [String], of id: String) async throws -> Bool

    /// Lists a task, if it has followers, so that `dueOriginals` returns it after `delay` at the earliest.
    ///
    /// - Parameter isSilent: Whether the task will store no result, which makes it overdue as soon as it is due.
    func watchOriginal(_ original: FollowedTask, in queue: String, after delay: Duration, isSilent: Bool) async throws
    /// Returns one page of the listed tasks that are due, or nil if no task is listed.
    ///
    /// Each returned task is due again after a tenth of the time for which it has been listed.
    func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]?
    /// Removes a task from the list unless it has followers. Returns whether it was removed.
    func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool
}

/// The times and sizes that all implementations of ``HoldStore`` use.
package enum HoldLimits {
    /// How long a hold outlives a worker that has stopped renewing it.
    package static let lease = Duration.seconds(10)
    /// The most holding queues of one queue. Further lines share them.
    package static let holdingQueues = 1100
    /// While a queue has this many lines, a further key is parked in its task's overflow queue.
    package static let holdingQueuesOfLimits = 1000
    /// Up to this many lines, a key that holds up an overflow queue still gets a holding queue. The rest are for rate
    /// limits, pauses and overflow queues.
    package static let holdingQueuesWithReserve = 1050
    /// How long a line stays open after a message has arrived.
    package static let openAfterArrival = Duration.seconds(1)
    /// How long a line stays open after a worker has reported that it holds one of the line's messages.
    package static let openWhileHeld = Duration.seconds(30)
    /// A queue that has waited this long for a slot gets the next free one.
    package static let queueTurn = Duration.seconds(1)
    /// A queue loses that precedence if it has not asked for a slot for this long.
    package static let queueTurnLifetime = Duration.milliseconds(2500)
}

/// A request for one slot of a concurrency limit.
package struct SlotRequest: Sendable {
    /// Identifies the slot's holder, for renewing and freeing the slot.
    package var token: String
    package var line: FlowLine
    package var queue: String
    package var limit: Int
    /// Whether the request is for the line's first message, which no parked message precedes.
    package var isFirst = false
    /// Who gets the next slot if this request is denied for a long time. Nil stands for the queue.
    package var contender: String?

    package init(token: String, line: FlowLine, queue: String, limit: Int) {
        self.token = token
        self.line = line
        self.queue = queue
        self.limit = limit
    }
}

/// The reply to a ``SlotRequest``.
package enum SlotAcquisition: Sendable, Hashable {
    case taken
    /// All slots are in use.
    case full
    /// Other messages are parked in this holding queue.
    case behind(Int)
    /// The store does not know the queue.
    case unknown
    /// The store has lost its data, and running tasks have not registered again yet.
    case recovering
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

/// The outcome of `swapClaim`.
package enum ClaimSwap: Sendable, Hashable {
    case swapped
    /// Nothing was written, because this other claim is stored, or none is.
    case found(Claim?)
}

/// A message of a debounced task. A *burst* is a series of such messages with one key, of which only one runs.
package struct BurstMember: Sendable {
    /// How often the spare member waits for a last member that is late, before it runs instead.
    ///
    /// The waits are counted, not timed, because no member can come back while the workers are down.
    package static let lateWaits = 6

    /// The suffix in the name of a member that will store no result.
    package static let silentSuffix = "\tsilent"

    /// The task's ID, followed by a tab and a suffix if other messages may have the same ID.
    package var name: String
    /// The number of the burst that the member has joined: 0 for a new arrival, 1 if the number is unknown.
    package var round: Int
    /// The channel that delivered the message.
    package var channel: String
    /// The message's position on that channel. It gives the order, because a worker sends its requests concurrently.
    package var place: UInt64

    package init(name: String, round: Int, channel: String, place: UInt64) {
        self.name = name
        self.round = round
        self.channel = channel
        self.place = place
    }

    package static func taskID(of name: String) -> String { String(name.prefix { $0 != "\t" }) }
}

/// What a member of a burst does next.
package enum BurstTurn: Sendable, Hashable {
    case run
    /// The member asks again after this delay, as a member of the burst `round`.
    case wait(Duration, round: Int)
    /// The member is dropped, and gets the result of the member with this name.
    case after(String)
}

/// A dropped duplicate of a task. It is listed even if it wants no result, because other duplicates may follow it.
package struct Follower: Sendable, Hashable {
    package var id: String
    package var wantsResult = true

    package init(id: String, wantsResult: Bool = true) {
        self.id = id
        self.wantsResult = wantsResult
    }

    /// The stored form, in which a leading tab marks a follower that wants no result.
    package var text: String { wantsResult ? id : "\t\(id)" }
}

extension Follower {
    package init(text: String) { self.init(id: String(text.trimmingPrefix("\t")), wantsResult: !text.hasPrefix("\t")) }
}

/// A task whose result dropped duplicates are waiting for.
package struct FollowedTask: Sendable, Hashable {
    /// The most tasks that `dueOriginals` returns at once.
    package static let page = 100
    /// After this time without a result, the task is overdue. The list of its followers is stored for a day longer.
    package static let resultTimeout = Duration.seconds(6 * 86_400)
    /// The shortest and the longest time between two checks for the task's result.
    package static let intervals = Duration.seconds(3)...Duration.seconds(600)

    package var task: String
    package var id: String

    package init(task: String, id: String) {
        self.task = task
        self.id = id
    }
}

/// The outcome of adding a follower to a task.
package enum Following: Sendable, Hashable {
    case added
    /// The task has already ended.
    case ended(FollowedEnd)
    /// The task was itself dropped in favour of this other task.
    case forwarded(to: String)
}

/// How a task has ended, for a duplicate that tried to follow it afterwards.
package struct FollowedEnd: Sendable, Hashable {
    package var succeeded: Bool
    package var age: Duration

    package init(succeeded: Bool, age: Duration) {
        self.succeeded = succeeded
        self.age = age
    }
}
