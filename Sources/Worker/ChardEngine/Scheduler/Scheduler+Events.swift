import CeleryProtocol
import ChardIO

/// The events that the scheduler handles, and the actions that it returns.
extension Scheduler {
    enum Event {
        /// Messages were added to `dispatch`, or have waited there long enough to be screened.
        case delivered
        /// A batch has been screened, with one finding for each message.
        case screened(Batch, [Finding], QueueTraits)
        /// A message joins a line after it had a slot, because it was not screened, or has turned out to have other
        /// needs.
        case arrived(Entry, lane: Int, QueueTraits)
        /// A message has had its turn, but could not start.
        case putBack(Entry, LineKey, isFetched: Bool, Refusal, QueueTraits)
        /// Messages are to wait until their times. The wall clock was read just before.
        case delayed([DelayedMessage], lane: Int, wallTime: Timestamp)
        /// The store lists parked messages of a line. It was asked at `askedAt`, or just now.
        case found(LineKey, holdingQueue: Int, QueueTraits, askedAt: MonotonicTime? = nil)
        /// The store has assigned a holding queue to a line.
        case assigned(LineKey, holdingQueue: Int)

        /// A turn has a slot of the worker.
        case slotTaken(Turn)
        /// A turn has a slot, but its queue is paused or no longer consumed.
        case queueClosed(Turn)
        /// A permit was granted, with a slot if the line has a concurrency limit.
        case granted(Request, Holds.Slot?)
        case refused(Request, Refusal)
        case fetched(Fetch, FetchResult)
        /// The message of a turn has left its slot.
        case finished(LineKey, wasFetched: Bool, after: Duration)

        /// No task uses this concurrency slot any more.
        case released(Holds.Slot, lane: Int)
        /// The store has freed a concurrency slot, and has named the holding queue of its line.
        case freed(Holds.Slot, lane: Int, holdingQueue: Int?, QueueTraits)
        /// A rate limit's token or a throttle's charge was refunded.
        case refunded(FlowLine)

        /// Parking has ended for `count` messages. If the holding queue is nil, they have left the worker in another
        /// way.
        case parked(LineKey, count: Int, holdingQueue: Int?)
        /// Messages of a line have arrived in its overflow queue.
        case overflowed(LineKey, [OverflowIndex.Position], holdingQueue: Int)
        /// The reply to `reserve`.
        case reserved(LineKey, isGranted: Bool)
        /// These messages could not be parked, and stay in memory.
        case parkingFailed(LineKey, [Entry])
        /// A shared holding queue has only messages of other lines.
        case emptied(Fetch)

        /// The rules have changed. The set has the queues in which a message may have needs now.
        case rulesChanged(queues: Set<Int>)
        /// The messages in a partition's lines are to pass the gates again.
        case reconsider(lane: Int)
        /// A queue is consumed again.
        case queueOpened(Int)
        /// The time of the last `wake` action has come.
        case deadline
    }

    enum Action {
        /// The next step of the turn that the event was about. Without one, the turn gives up its slot.
        case proceed(Step)
        /// Start screening the batches from `nextBatch`.
        case screen
        /// A gate stops this message, so it needs no slot.
        case turnAway(Entry, lane: Int)
        /// The time of these messages has come. They wait for a slot now, unless they go to the turn queue.
        case delaysEnded([DelayedMessage], lane: Int)
        case park([Entry], LineKey)
        /// Ask for a holding queue for a line that waits in an overflow queue, and send `reserved`.
        case reserve(LineKey)
        /// Park messages from an overflow queue in their line's own holding queue.
        case promote([Entry], LineKey)
        case requeue([Entry], lane: Int)
        case fetchAhead(Fetch)
        /// Count the holding queue, and send `emptied` if it has fewer messages than `foreignFetches`.
        case countHoldingQueue(Fetch, foreignFetches: Int)
        /// The line's holding queue can go to another line.
        case close(LineKey, holdingQueue: Int, isShared: Bool)
        /// Free a concurrency slot in the store.
        case free(Holds.Slot, lane: Int)
        case changePrefetch(by: Int, lane: Int)
        /// The number of messages in memory that wait for a limit has changed.
        case changeHeld(by: Int, inWindow: Int, lane: Int)
        /// Send `deadline` at this time, instead of the time that was set before.
        case wake(at: MonotonicTime)
    }

    /// What a turn does next in its slot.
    enum Step {
        case acquire(Request)
        case fetch(Fetch)
        case start(Entry, isFetched: Bool)
    }

    /// A request for a permit for everything that the first message of a line needs.
    struct Request {
        var key: LineKey
        /// The message's cost for its throttle. Nil if the message is parked.
        var cost: Int?
        /// The concurrency slot of a task that has just ended.
        var spare: Holds.Slot?
        /// False if the store may know of parked messages that go first.
        var isFirst = true
        var catchesUpFrom: MonotonicTime?
        /// See `Line.askingSince`.
        var since: MonotonicTime?
        /// The `Scheduler.sequence` number at which the request was made.
        var sequence = 0
    }

    /// Why a permit was denied.
    enum Refusal: Equatable {
        /// A pause, a rate limit or a budget expects to have a permit after this time.
        case wait(FlowLine, Duration)
        /// Other workers have the slots of this concurrency limit.
        case full(FlowLine)
        /// Earlier messages of the line are parked in this holding queue.
        case behind(holdingQueue: Int)
        /// Something else holds up the line for this long, such as an unavailable server.
        case retry(after: Duration)
    }

    /// A request for one message of a holding queue.
    struct Fetch {
        var key: LineKey
        var holdingQueue: Int
        /// The line's `arrivals` at the time of the request. If there were more since, an empty reply does not show
        /// that the line is empty.
        var arrivals: Int
        /// Whether the message is for a later turn.
        var isAhead = false
    }

    enum FetchResult {
        /// A message was fetched. It is a stranger if it belongs to another line. Of its needs, only the weight is
        /// known yet.
        case message(Entry, isOfOtherLine: Bool = false, weight: Double? = nil)
        case overflow(OverflowMessage)
        case nothing
        case unavailable
    }

    /// Messages to be screened. They keep their positions in the queue meanwhile.
    struct Batch {
        let queueIndex: Int
        let entries: [Entry]
        let rulesVersion: Int
        /// Whether none of the messages can start before it is screened.
        let isRequired: Bool
    }

    /// The result of screening one message.
    struct Finding {
        /// The decoded message, which is kept so that it is decoded only once.
        var message: TaskMessage?
        var needs: Needs?
        /// Whether a gate sends the message elsewhere, such as to a delay queue.
        var isTurnedAway = false
        /// Whether `task-received` has been sent for the message.
        var isAnnounced = false
    }

    /// The settings of a queue that the scheduler depends on, which may change.
    struct QueueTraits {
        /// How many messages the queue prefetches now, or 0 for no limit.
        var window = 0
        /// The queue's configured prefetch, if its window may be widened while messages are parked.
        var widensFrom: Int?
        var mayPark = true
        /// Whether messages may be parked for fairness alone.
        var readsAhead = true
        /// Whether the queue is a partition, in which nothing passes a message that waits.
        var isOrdered = false
        /// Whether lines get turns. False in a test's engine, which gets a single message.
        var hasTurns = true
        var scale: PriorityScale?
    }
}
