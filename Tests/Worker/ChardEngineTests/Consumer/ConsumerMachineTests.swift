import Testing

@testable import ChardEngine

struct ConsumerMachineTests {
    private typealias Row = (event: ConsumerMachine.Event, actions: [ConsumerMachine.Action])

    private let yielding = ConsumerMachine.Event.wanted(ConsumerGoal())
    private let heldUp = ConsumerMachine.Event.wanted(ConsumerGoal(prefetched: .requeue))
    private let cancelled = ConsumerMachine.Event.wanted(ConsumerGoal(isServed: false, prefetched: .requeue))
    private let opening: [ConsumerMachine.Action] = [.declareQueue, .openChannel, .sharePrefetch]

    private func window(_ size: UInt16, generation: Int = 0) -> ConsumerMachine.Event {
        .wanted(ConsumerGoal(consumer: .init(window: size, generation: generation)))
    }

    private func withTurns(_ size: UInt16, hasDelays: Bool = false) -> ConsumerMachine.Event {
        .wanted(ConsumerGoal(consumer: .init(window: size, takesTurns: true, hasDelays: hasDelays)))
    }

    private func check(_ table: [Row], sourceLocation: SourceLocation = #_sourceLocation) {
        var machine = ConsumerMachine()
        for (index, row) in table.enumerated() {
            let actions = machine.handle(row.event)
            #expect(actions == row.actions, "row \(index)", sourceLocation: sourceLocation)
        }
    }

    @Test func aNewWindowDoesNotWaitForTheBroker() {
        let replacing: [ConsumerMachine.Action] = [
            .sharePrefetch, .cancel(.queue, waits: false), .consume(prefetch: 2, waits: false), .announce,
        ]
        check([
            (window(8), opening + [.consume(prefetch: 8, waits: true), .announce]),
            (window(8), [.sharePrefetch]),
            (window(2), replacing),
            (window(2, generation: 1), replacing),
            (yielding, [.cancel(.queue, waits: false)]),
            (yielding, []),
            (window(1), [.sharePrefetch, .consume(prefetch: 1, waits: false), .announce]),
        ])
    }

    @Test func messagesAreRequeuedOnceTheConsumerHasEnded() {
        check([
            (heldUp, opening + [.requeuePrefetched]),
            (window(8), [.sharePrefetch, .consume(prefetch: 8, waits: true), .announce]),
            (heldUp, [.cancel(.queue, waits: true), .requeuePrefetched]),
            (heldUp, [.requeuePrefetched]),
            (window(8), [.sharePrefetch, .consume(prefetch: 8, waits: true), .announce]),
        ])
    }

    @Test func aCancelledQueueKeepsItsChannelForRunningTasks() {
        check([
            (cancelled, []),
            (window(8), opening + [.consume(prefetch: 8, waits: true), .announce]),
            (cancelled, [.cancel(.queue, waits: true), .requeuePrefetched]),
            (window(8), [.declareQueue, .sharePrefetch, .consume(prefetch: 8, waits: true), .announce]),
            (.channelClosed, []),
            (window(8), opening + [.consume(prefetch: 8, waits: true), .announce]),
        ])
    }

    @Test func aQueueThatMayHaveExpiredIsDeclaredAgain() {
        check([
            (.wanted(ConsumerGoal(prefetched: .requeue, mayExpire: true)), opening + [.requeuePrefetched]),
            (heldUp, [.requeuePrefetched]),
            (window(8), [.declareQueue, .sharePrefetch, .consume(prefetch: 8, waits: true), .announce]),
            (window(8), [.sharePrefetch]),
        ])
    }

    @Test func theTurnAndDelayQueuesFollowTheirQueue() {
        check([
            (window(8), opening + [.consume(prefetch: 8, waits: true), .announce]),
            (withTurns(8), [.sharePrefetch, .declareTurnQueue]),
            (.declaredTurnQueue(true), [.consumeTurns(prefetch: 8, waits: true), .consumeDelays(waits: true)]),
            (.consumedDelays(true), []),
            (yielding, [.cancel(.queue, waits: false), .cancel(.delays, waits: false), .cancel(.turns, waits: false)]),
            (
                withTurns(1),
                [
                    .sharePrefetch, .consume(prefetch: 1, waits: false), .consumeTurns(prefetch: 1, waits: false),
                    .consumeDelays(waits: false), .announce,
                ]
            ),
        ])
    }

    @Test func aMissingDelayQueueIsTriedAgainAfterADelay() {
        check([
            (withTurns(8), opening + [.consume(prefetch: 8, waits: true), .declareTurnQueue, .announce]),
            (.declaredTurnQueue(true), [.consumeTurns(prefetch: 8, waits: true), .consumeDelays(waits: true)]),
            (.consumedDelays(false), []),
            (withTurns(8), [.sharePrefetch]),
            (yielding, [.cancel(.queue, waits: false), .cancel(.turns, waits: false)]),
            (
                withTurns(1, hasDelays: true),
                [
                    .sharePrefetch, .consume(prefetch: 1, waits: false), .consumeTurns(prefetch: 1, waits: false),
                    .consumeDelays(waits: true), .announce,
                ]
            ),
        ])
    }

    @Test func aQueueDoesWithoutAnUnusableTurnQueue() {
        let first = opening + [.consume(prefetch: 8, waits: true), .declareTurnQueue, .announce]
        check([
            (withTurns(8), first),
            (.declaredTurnQueue(false), []),
            (withTurns(8, hasDelays: true), [.sharePrefetch]),
            (.channelClosed, []),
            (withTurns(8), first),
            (.turnQueueDenied, []),
            (.channelClosed, []),
            (withTurns(8), opening + [.consume(prefetch: 8, waits: true), .announce]),
        ])
    }
}
