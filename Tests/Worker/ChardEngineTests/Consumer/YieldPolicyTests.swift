import ChardIO
import Testing

@testable import ChardEngine

/// The lane has two slots and a prefetch of eight. Times are milliseconds.
struct YieldPolicyTests {
    private typealias Row = (time: Int, event: YieldPolicy.Event, load: YieldPolicy.Load, actions: [YieldPolicy.Action])

    private let count = [YieldPolicy.Action.ask(.count)]
    private let checkForCelery = [YieldPolicy.Action.ask(.checkForCelery(consumers: 2))]
    private let noCelery = YieldPolicy.Event.checkedForCelery(isFound: false)

    private func load(running: Int = 2, waiting: Int = 0, starts: Int = 2, rateLimited: Int = 0) -> YieldPolicy.Load {
        YieldPolicy.Load(
            slots: 2,
            prefetch: 8,
            running: running,
            freeSlots: 2 - running,
            waiting: waiting,
            rateLimited: rateLimited,
            starts: starts,
            progress: starts
        )
    }

    /// Yields at 100 ms, and moves `moved` messages.
    private func yielding(moved: Int = 6) -> [Row] {
        [
            (0, .tick, load(waiting: 6), []),
            (99, .tick, load(waiting: 6), []),
            (100, .tick, load(waiting: 6), count),
            (100, .tick, load(waiting: 6), []),
            (100, .counted(messages: 0, consumers: 2), load(waiting: 6), checkForCelery),
            (100, noCelery, load(waiting: 6), [.cancelConsumer, .ask(.giveAway)]),
            (100, .moved(moved), load(), []),
        ]
    }

    private static func time(_ milliseconds: Int) -> MonotonicTime {
        MonotonicTime(nanoseconds: 1_000_000_000).advanced(by: .milliseconds(milliseconds))
    }

    /// - Parameter deadline: When it wants the next look afterwards.
    private func check(_ table: [Row], deadline: Int? = nil, sourceLocation: SourceLocation = #_sourceLocation) {
        var policy = YieldPolicy()
        for (index, row) in table.enumerated() {
            let actions = policy.handle(row.event, row.load, now: Self.time(row.time))
            #expect(actions == row.actions, "row \(index)", sourceLocation: sourceLocation)
        }
        if let deadline { #expect(policy.deadline == Self.time(deadline), sourceLocation: sourceLocation) }
    }

    @Test func aLaneThatMakesProgressIsNotChecked() {
        check((0..<20).map { ($0 * 90, .tick, load(waiting: 6, starts: 2 + $0), []) }, deadline: 1810)
    }

    @Test func aLaneThatHasYieldedTakesOnlyWhatItCanStart() {
        check(
            yielding() + [
                (120, .tick, load(running: 1), [.subscribe(window: 1)]),
                (121, .tick, load(starts: 3), []),
                // The running task fills the window.
                (130, .tick, load(running: 1, starts: 3), []),
                (155, .tick, load(running: 1, starts: 3), [.subscribe(window: 1)]),
                (200, .tick, load(running: 1, starts: 3), []),
            ]
        )
    }

    @Test(arguments: [(6, 11), (40, 42)]) func quickTasksWidenTheWindow(moved: Int, starts: Int) {
        check(
            yielding(moved: moved) + [
                (120, .tick, load(running: 0), [.subscribe(window: 2)]),
                (130, .tick, load(running: 0, starts: starts - 1), []),
                (131, .tick, load(running: 0, starts: starts), [.subscribe(window: 0)]),
            ]
        )
    }

    @Test func aBacklogWidensTheWindow() {
        check(
            yielding(moved: 1) + [
                (200, .tick, load(starts: 3), [.subscribe(window: 1)]),
                (1000, .tick, load(starts: 3), count),
                (1000, .counted(messages: 17, consumers: 2), load(starts: 3), [.subscribe(window: 0)]),
            ]
        )
    }

    @Test func aQueueKeepsOneConsumer() {
        check(
            yielding() + [
                (150, .tick, load(), count),
                (150, .counted(messages: 6, consumers: 0), load(), [.subscribe(window: 1)]),
            ]
        )
    }

    @Test func nothingMovesWithoutAnIdleChardWorker() {
        let busy = load(waiting: 6)
        check(
            [
                (0, .tick, busy, []),
                (100, .tick, busy, count),
                (100, .counted(messages: 0, consumers: 1), busy, []),
                (850, .tick, busy, count),
                (850, .counted(messages: 5, consumers: 2), busy, []),
                (1600, .tick, busy, count),
                (1600, .counted(messages: 0, consumers: 2), busy, checkForCelery),
                (1600, .checkedForCelery(isFound: true), busy, []),
                (1600, .tick, busy, []),
            ],
            deadline: 2350
        )
    }

    @Test func aLongStallLeavesDueTasksToOthers() {
        let busy = load(waiting: 6)
        check([
            (0, .tick, busy, []),
            (1000, .tick, busy, count),
            (1000, .counted(messages: 5, consumers: 2), busy, checkForCelery),
            (1000, noCelery, busy, [.cancelConsumer]),
        ])
    }

    @Test func aMessageThatHasWaitedForLongCountsAsAStall() {
        var slow = load(waiting: 6)
        slow.oldest = Self.time(-2000)
        check([(0, .tick, slow, count)])
    }

    @Test(arguments: [(false, 5150), (true, 3_600_150)]) func aFailureEndsTheYield(isDenied: Bool, next: Int) {
        let rows: [Row] = [
            (150, .tick, load(), count),
            (150, .failed(isDenied: isDenied), load(), [.subscribe(window: 1)]),
            (150, .tick, load(waiting: 1), []),
        ]
        check(yielding() + rows, deadline: next)
    }

    @Test func rateLimitedTasksAreSharedWithANewConsumer() {
        let limited = load(running: 0, rateLimited: 6)
        check([
            (0, .tick, limited, count),
            (0, .counted(messages: 0, consumers: 1), limited, []),
            (749, .tick, limited, []),
            (750, .tick, limited, count),
            (750, .counted(messages: 0, consumers: 2), limited, checkForCelery),
            (750, noCelery, limited, [.cancelConsumer, .ask(.shareRateLimited(keeping: 0.5))]),
            (750, .tick, limited, [.subscribe(window: 2)]),
            (750, .moved(3), limited, []),
            (1500, .tick, limited, count),
            (1500, .counted(messages: 0, consumers: 2), limited, []),
            // A backlog gives the third consumer its share.
            (2250, .tick, limited, count),
            (2250, .counted(messages: 9, consumers: 3), limited, []),
            (3000, .tick, load(running: 0, rateLimited: 1), []),
        ])
    }
}
