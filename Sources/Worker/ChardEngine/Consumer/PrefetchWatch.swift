import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Runs a ``YieldPolicy`` for each queue that may yield: reports the queue's load to it, and carries out its actions.
/// It also makes room in the windows that ``UnmovedMessages`` crowd.
package final class PrefetchWatch: WorkerComponent {
    private static let probeTimeout = Duration.seconds(2)
    /// How often a crowded window is checked, in case a slot has become free unnoticed.
    private static let crowdedInterval = Duration.milliseconds(250)

    package let context: WorkerContext
    private let pool: WorkerPool
    private let broker: ConsumerHandle
    private let intake: Intake
    /// The policy of each queue, by the queue's index.
    private let policies = Mutex<[Int: YieldPolicy]>([:])
    /// The earliest time of the next check, in nanoseconds of the monotonic clock.
    private let nextCheck = Atomic<Int64>(.min)
    private let isAnyYielding = Atomic(false)

    init(_ pool: WorkerPool, _ broker: ConsumerHandle, _ intake: Intake) {
        context = pool.context
        self.pool = pool
        self.broker = broker
        self.intake = intake
    }

    /// Whether a queue that shares its prefetch has yielded. The others would then fetch past its more urgent messages.
    package var isSharedLaneYielding: Bool {
        isAnyYielding.load(ordering: .relaxed)
            && pool.consumed.contains { $0.isYielding.load(ordering: .relaxed) && pool.sharesPrefetch($0) }
    }

    /// Checks the load of each queue. Call it after any change of the slots, and while tasks run. Returns when it
    /// should be called again.
    package func look() -> MonotonicTime {
        let now = clock.now
        return min(lookAtUnmoved(at: now), pool.mayMove ? lookAtPolicies(at: now) : .distantFuture)
    }

    private func lookAtUnmoved(at now: MonotonicTime) -> MonotonicTime {
        guard pool.unmoved.mayExist else { return .distantFuture }
        var next = MonotonicTime.distantFuture
        for lane in pool.consumed {
            let isStillCrowded = pool.makeRoomBesideUnmoved(in: lane)
            if isStillCrowded { next = now.advanced(by: Self.crowdedInterval) }
        }
        return next
    }

    private func lookAtPolicies(at now: MonotonicTime) -> MonotonicTime {
        guard now.nanoseconds >= nextCheck.load(ordering: .relaxed) || isAnyYielding.load(ordering: .relaxed) else {
            return MonotonicTime(nanoseconds: nextCheck.load(ordering: .relaxed))
        }
        guard !broker.isDraining.load(ordering: .relaxed) else { return .distantFuture }

        var next = MonotonicTime.distantFuture
        var isYieldingNow = false
        for lane in pool.consumed where lane.mayYield {
            let (request, deadline) = handle(.tick, in: lane, at: now)
            if let request { clock.spawn { await self.run(request, in: lane) } }
            next = min(next, deadline)
            isYieldingNow = isYieldingNow || lane.isYielding.load(ordering: .relaxed)
        }

        isAnyYielding.store(isYieldingNow, ordering: .relaxed)
        if next != .distantFuture {
            nextCheck.store(now.advanced(by: YieldPolicy.interval).nanoseconds, ordering: .relaxed)
        }
        return next
    }

    /// Passes an event to a queue's policy, and applies the changes to its consumer. Returns the policy's request for
    /// the broker and its next deadline.
    private func handle(
        _ event: YieldPolicy.Event,
        in lane: Lane,
        at now: MonotonicTime
    ) -> (request: YieldPolicy.Request?, deadline: MonotonicTime) {
        let load = load(of: lane)
        return policies.withLock { policies in
            var policy = policies[lane.index] ?? YieldPolicy()
            var request: YieldPolicy.Request?
            for action in policy.handle(event, load, now: now) {
                switch action {
                case .cancelConsumer:
                    isAnyYielding.store(true, ordering: .relaxed)
                    pool.yield(lane)
                case .subscribe(let window): pool.subscribe(lane, narrowWindow: window)
                case .ask(let next): request = next
                }
            }
            policies[lane.index] = policy
            return (request, policy.deadline)
        }
    }

    private func load(of lane: Lane) -> YieldPolicy.Load {
        let load = pool.runners.load(lane: lane.index)
        let facts = pool.facts(of: lane)
        return YieldPolicy.Load(
            slots: facts.prefetch.slots,
            prefetch: Int(facts.prefetch.prefetch),
            running: load.running,
            freeSlots: load.freeSlots,
            waiting: load.waiting,
            oldest: load.oldest,
            rateLimited: lane.rateLimitedCount.load(ordering: .relaxed),
            starts: load.starts,
            progress: load.progress,
            isHeldUp: facts.isHeldUp,
            hasEarlyAcknowledgements: lane.hasEarlyAcknowledgements
        )
    }

    // MARK: Requests

    /// Performs a request, and those that the policy makes in response.
    private func run(_ first: YieldPolicy.Request, in lane: Lane) async {
        var next: YieldPolicy.Request? = first
        while let request = next {
            let event: YieldPolicy.Event
            do throws(BrokerError) {
                event = try await perform(request, in: lane)
            } catch {
                logger.debug("checking whether other workers can take the tasks of \(lane.queue.name): \(error)")
                event = .failed(isDenied: error.kind == .denied)
            }
            next = handle(event, in: lane, at: clock.now).request
        }
        nextCheck.store(.min, ordering: .relaxed)
        broker.waker.wake()
    }

    private func perform(_ request: YieldPolicy.Request, in lane: Lane) async throws(BrokerError) -> YieldPolicy.Event {
        let check = CeleryConsumerCheck(context: context)
        switch request {
        case .count:
            guard let status = try await check.status(of: lane.queue.name) else { return .queueMissing }
            return .counted(messages: status.messages, consumers: status.consumers)
        case .checkForCelery(let consumers):
            guard celery.broker.capabilities.contains(.celeryConsumers) else {
                return .checkedForCelery(isFound: false)
            }
            // Without a turn queue the consumers cannot be told apart, so one of them may be Celery's.
            return .checkedForCelery(isFound: try await check.isAmong(consumers, of: lane) ?? true)
        case .giveAway:
            await broker.waitForRequests()
            guard pool.runners.load(lane: lane.index).waiting > 0 else { return .moved(0) }
            return try await move(from: lane) {
                pool.runners.removeWaiting(lane: lane.index, isAll: false).map(\.entry)
            }
        case .shareRateLimited(let part):
            await broker.waitForRequests()
            return try await move(from: lane) { intake.parts.lines.removeRateLimited(in: lane, keeping: part) }
        }
    }

    /// Moves the messages that `remove` returns to the end of their queue.
    private func move(
        from lane: Lane,
        _ remove: () -> [PriorityDispatch.Entry]
    ) async throws(BrokerError) -> YieldPolicy.Event {
        try await checkBrokerAccepts()
        broker.movingCount.add(1)
        defer { broker.movingCount.subtract(1) }
        let entries = remove()
        await intake.giveAway(entries, lane: lane.index)
        return .moved(entries.count)
    }

    /// Publishes a message that no queue receives, to check that the broker accepts messages from this user. A message
    /// that is being moved cannot start, so a move must not begin if it would hang.
    private func checkBrokerAccepts() async throws(BrokerError) {
        guard !celery.broker.capabilities.contains(.deduplication) else { return }
        var probe = BrokerMessage(
            exchange: "",
            routingKey: "chard.nowhere",
            mandatory: false,
            properties: [0, 0],
            body: []
        )
        probe.waitsForRoom = false
        try await celery.publisher.publish([probe], timeout: Self.probeTimeout)
    }
}
