import Testing

@testable import ChardEngine

struct QueueFactsTests {
    private static let consuming = ConsumerGoal(consumer: .init(window: 8))
    private static let requeueing = ConsumerGoal(prefetched: .requeue)
    private static let inOrder = ConsumerGoal(prefetched: .requeueInOrder)
    private static let serial = QueueFacts.Kind.partition(isSerial: true)

    private typealias Fact = WritableKeyPath<QueueFacts, Bool>

    private func goal(_ kind: QueueFacts.Kind, _ trueFacts: [Fact]) -> ConsumerGoal {
        var facts = QueueFacts(kind: kind, prefetch: PrefetchFacts(configured: 8, slots: 2))
        for fact in trueFacts { facts[keyPath: fact] = true }
        return facts.goal
    }

    @Test func theGoalOfAConsumedQueue() {
        let table: [(QueueFacts.Kind, [Fact], ConsumerGoal)] = [
            (.shared, [], Self.consuming),
            (.shared, [\.takesTurns], ConsumerGoal(consumer: .init(window: 8, takesTurns: true))),
            (.shared, [\.isYielding], ConsumerGoal()),
            (.shared, [\.isYielding, \.isPaused], Self.requeueing),
            (.shared, [\.isSuspended], Self.requeueing),
            (.shared, [\.isReturning], Self.requeueing),
            (.shared, [\.isFullOfLeases], Self.requeueing),
            (.shared, [\.areChildrenBusy], Self.requeueing),
            (.shared, [\.isFullOfLeases, \.areChildrenBusy, \.readsAhead], Self.consuming),
            (.shared, [\.hasResultBacklog, \.readsAhead], Self.requeueing),
            (.broadcast, [\.isSuspended], ConsumerGoal(prefetched: .requeue, mayExpire: true)),
            (.broadcast, [\.areChildrenBusy], Self.requeueing),
            (.startup, [\.isSuspended], Self.consuming),
            (Self.serial, [\.isSuspended, \.areChildrenBusy], Self.consuming),
            (Self.serial, [\.isPaused], Self.inOrder),
            (Self.serial, [\.hasResultBacklog], Self.inOrder),
            (Self.serial, [\.isFullOfLeases], Self.requeueing),
            (Self.serial, [\.isFullOfLeases, \.isPaused], Self.inOrder),
            (.partition(isSerial: false), [\.isPaused], Self.requeueing),
        ]
        for (row, (kind, facts, expected)) in table.enumerated() {
            #expect(goal(kind, facts) == expected, "row \(row)")
        }
    }

    @Test func aQueueThatIsNotConsumedRequeuesItsMessages() {
        var facts = QueueFacts(prefetch: PrefetchFacts(configured: 8, slots: 2), isConsumed: false)
        #expect(facts.goal == ConsumerGoal(isServed: false, prefetched: .requeue))
        facts.kind = .partition(isSerial: false)
        #expect(facts.goal == ConsumerGoal(isServed: false, prefetched: .requeueInOrder))
    }

    @Test func theWindow() {
        let table: [(PrefetchFacts, UInt16)] = [
            (PrefetchFacts(configured: 8, slots: 2), 8),
            (PrefetchFacts(configured: 1, slots: 4), 4),
            (PrefetchFacts(configured: 0, slots: 4, kept: 3), 0),
            (PrefetchFacts(configured: 8, slots: 2, isLeased: true, kept: 3), 2),
            (PrefetchFacts(configured: 8, slots: 2, asyncPlaces: 100), 108),
            (PrefetchFacts(configured: 8, slots: 2, kept: 1), 9),
            (PrefetchFacts(configured: 8, slots: 2, kept: 5), 16),
            (PrefetchFacts(configured: 8, slots: 2, kept: 3, narrowWindow: 1), 5),
            (PrefetchFacts(configured: 64, slots: 8, readAhead: 4), 64),
            (PrefetchFacts(configured: 64, slots: 8, narrowWindow: 8, readAhead: 4), 12),
            (PrefetchFacts(configured: 65_535, slots: 2, kept: 1), 65_535),
        ]
        for (facts, window) in table { #expect(facts.window == window, "\(facts)") }
    }
}
