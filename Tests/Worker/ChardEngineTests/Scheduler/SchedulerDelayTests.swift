import CeleryProtocol
import ChardIO
import Testing

@testable import ChardEngine

/// Messages that wait in the scheduler until a time. Times are milliseconds.
struct SchedulerDelayTests {
    private static func time(_ milliseconds: Int) -> Timestamp {
        Timestamp(microsecondsSince1970: Int64(milliseconds) * 1000)
    }

    private static func message(_ number: Int, until eta: Int) -> DelayedMessage {
        var entry = Scheduler.Entry(batch: DeliveryBatch(bytes: [], deliveries: []), index: number, epoch: 0)
        entry.rank = .due
        entry.eta = time(eta)
        return DelayedMessage(entry: entry, time: time(eta))
    }

    /// The arrival of a message at the wall-clock time `now`.
    private static func delay(_ number: Int, until eta: Int, at now: Int, moves: Bool = false) -> SchedulerTable.Row {
        var message = message(number, until: eta)
        message.goesToTurnQueue = moves
        return .event(.delayed([message], lane: 0, wallTime: time(now)))
    }

    /// The second reading of the wall clock is late, so a wait that was computed from it would end first.
    @Test func messagesEndInTheOrderOfTheirETAsAndThenOfTheirArrival() {
        var table = SchedulerTable()
        table.check([
            (Self.delay(1, until: 100, at: 0), ""),
            (Self.delay(2, until: 101, at: 5), ""),
            (Self.delay(3, until: 100, at: 0), ""),
            (Self.delay(4, until: 50, at: 0, moves: true), ""),
            (.time(49), ""),
            (.time(50), "move 4"),
            (.slot, "nothing"),
            (.time(101), "due 1, due 3, due 2"),
            (.slot, "start 1"),
            (.slot, "start 3"),
            (.slot, "start 2"),
        ])
    }

    @Test func aLateMessagePassesTheDueOnesWithLaterETAs() {
        var table = SchedulerTable()
        table.check([
            (.arrive(9...9, nil), ""),
            (Self.delay(1, until: 10, at: 100), "due 1"),
            (Self.delay(3, until: 30, at: 100), "due 3"),
            (Self.delay(2, until: 20, at: 100), "due 2"),
            (.slot, "start 1"),
            (.slot, "start 2"),
            (.slot, "start 3"),
            (.slot, "start 9"),
        ])
    }

    @Test func aWallClockThatJumpsAheadHoldsUpNoLaterMessage() {
        var table = SchedulerTable()
        table.check([
            (Self.delay(1, until: 600_000, at: 0), ""),
            (Self.delay(2, until: 3_601_000, at: 3_600_000), "due 1"),
            (.time(999), ""),
            (.time(1000), "due 2"),
        ])
    }

    @Test func onlyMessagesBesideThePrefetchAreReconsidered() {
        var scheduler = Scheduler(PriorityDispatch(lanes: [(5, 1)]))
        var messages = [Self.message(1, until: 30), Self.message(2, until: 20), Self.message(3, until: 10)]
        for index in 0...1 { messages[index].isUnmoved = true }
        _ = scheduler.handle(.delayed(messages, lane: 0, wallTime: Self.time(0)), now: MonotonicTime(nanoseconds: 0))
        #expect(scheduler.reconsiderDelayed(lane: 0).map(\.entry.index) == [1, 2])
        #expect(scheduler.actions.count == 2)
        #expect(scheduler.removeDelayed(lane: 0) { _ in true }.map(\.entry.index) == [3])
    }

    @Test func aHundredThousandMessagesNeedOneTimer() {
        var scheduler = Scheduler(PriorityDispatch(lanes: [(5, 1)]))
        let count = 100_000
        var actionCount = 0
        for number in 0..<count {
            let message = Self.message(number, until: 1000 + number * 7919 % count)
            let event = Scheduler.Event.delayed([message], lane: 0, wallTime: Self.time(0))
            actionCount += scheduler.handle(event, now: MonotonicTime(nanoseconds: 0)).count
        }
        #expect(actionCount == 1)

        _ = scheduler.handle(.deadline, now: MonotonicTime(nanoseconds: 200_000_000_000))
        let etas = scheduler.entries(limit: count).map(\.entry.eta)
        let isInOrder = etas == (0..<count).map { Self.time(1000 + $0) }
        #expect(isInOrder)
    }
}
