import ChardIO

/// What goes into the scheduler, and what comes out.
extension Scheduler {
    enum Event {
        /// Messages were added to `dispatch`, or have waited there long enough to be screened.
        case delivered
        case screened(Batch, [Finding], LaneFacts)
        /// A message that was not screened, or that has turned out to have other needs.
        case arrived(Entry, lane: Int, LaneFacts)
        /// A message has had its turn, but could not start.
        case putBack(Entry, LineKey, isFetched: Bool, Refusal, LaneFacts)
        /// The store lists parked messages of a line.
        case found(LineKey, holdingQueue: Int, LaneFacts)

        /// A turn has a slot of the worker.
        case slotTaken(Turn)
        /// The same, but its queue is paused or no longer consumed.
        case laneClosed(Turn)
        case granted(Request, Holds.Slot?)
        case refused(Request, Refusal)
        case fetched(Fetch, FetchResult)
        /// The message of a turn has left its slot.
        case finished(LineKey, wasFetched: Bool, after: Duration)

        /// No task uses this concurrency slot any more.
        case released(Holds.Slot, lane: Int)
        /// The store has freed it, and has named the holding queue of its line.
        case freed(Holds.Slot, lane: Int, holdingQueue: Int?, LaneFacts)
        /// A token or a charge was given back.
        case refunded(FlowLine)

        /// That many messages are no longer on their way. Without a holding queue, they have not arrived in one.
        case parked(LineKey, count: Int, holdingQueue: Int?)
        case parkingFailed(LineKey, [Entry])
        /// A shared holding queue has only messages of other lines.
        case emptied(Fetch)

        /// The lanes are those in which a message may have needs now.
        case rulesChanged(lanes: Set<Int>)
        /// The messages in a partition's lines are to pass the gates again.
        case reconsider(lane: Int)
        case laneOpened(Int)
        case deadline
    }

    enum Action {
        /// The next step of the turn that the event was about. Without one, the turn gives up its slot.
        case proceed(Step)
        case screen
        /// A gate stops this message, so it needs no slot.
        case turnAway(Entry, lane: Int)
        case park([Entry], LineKey)
        case requeue([Entry], lane: Int)
        case fetchAhead(Fetch)
        /// Reply with `emptied` if the holding queue has fewer messages than this.
        case count(Fetch, strangers: Int)
        /// The line's holding queue can go to another line.
        case close(LineKey, holdingQueue: Int, isShared: Bool)
        case free(Holds.Slot, lane: Int)
        case changePrefetch(by: Int, lane: Int)
        /// The number of messages in memory that wait for a limit has changed.
        case changeHeld(by: Int, inWindow: Int, lane: Int)
        /// Send `deadline` at this time, instead of the time that was set before.
        case wake(at: MonotonicTime)
    }

    enum Step {
        case acquire(Request)
        case fetch(Fetch)
        case start(Entry, isFetched: Bool)
    }

    /// For all that the first message of a line needs.
    struct Request {
        var key: LineKey
        /// Nil if the message is parked.
        var cost: Int?
        /// The concurrency slot of a task that has just ended.
        var spare: Holds.Slot?
        /// False if the store may know of parked messages that go first.
        var isFirst = true
        var catchesUpFrom: MonotonicTime?
        var sequence = 0
    }

    enum Refusal: Equatable {
        /// A pause, a rate limit or a budget expects to have a permit after this time.
        case wait(FlowLine, Duration)
        /// Other workers have the slots of this concurrency limit.
        case full(FlowLine)
        /// Other messages of the line are parked there.
        case behind(holdingQueue: Int)
        /// Something else holds up the line for this long, such as an unavailable server.
        case retry(after: Duration)
    }

    struct Fetch {
        var key: LineKey
        var holdingQueue: Int
        /// A line that has had arrivals since may not be empty.
        var arrivals: Int
        /// Whether it is for a later turn.
        var isAhead = false
    }

    enum FetchResult {
        /// A message of another line is a stranger. Of its needs, only the weight is known yet.
        case message(Entry, isStranger: Bool = false, weight: Double? = nil)
        case nothing
        case unavailable
    }

    /// Messages to be screened. They keep their places meanwhile.
    struct Batch {
        let lane: Int
        let entries: [Entry]
        let rulesVersion: Int
        /// Whether none of them can start before that.
        let isRequired: Bool
    }

    /// For one message of a batch.
    struct Finding {
        /// Kept so that it is decoded only once.
        var message: TaskMessage?
        var needs: Needs?
        /// Whether a gate sends it elsewhere, such as to a delay queue.
        var isTurnedAway = false
        /// Whether monitors have been told of it.
        var isAnnounced = false
    }

    /// The settings of a queue that the scheduler depends on, which may change.
    struct LaneFacts {
        /// How many messages it prefetches now; 0 for no limit.
        var window = 0
        /// The same without extra places, if the window may be widened.
        var widensFrom: Int?
        var mayPark = true
        /// Whether messages may be parked for fairness alone.
        var readsAhead = true
        /// A partition: nothing passes a message that waits.
        var isOrdered = false
        /// False in a test's engine, which gets a single message.
        var hasTurns = true
        var scale: PriorityScale?
    }
}
