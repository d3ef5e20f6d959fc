import ChardIO
import Testing

@testable import ChardEngine

/// Each row is an event, and the actions that follow from it.
struct SchedulerTests {
    private static let rate = FlowLine.rate(task: "t")
    private static let slots = FlowLine.limit(task: "t", key: "")

    private static func limit(_ count: Int, key: String = "") -> Needs {
        Needs(.limit(task: "t", key: key), limit: count, burst: count)
    }

    private static func fair(_ customer: String) -> Needs {
        var line = KeyedLine()
        line.fair = "customer=\(customer)"
        return Needs(.keyed(line))
    }

    @Test func tasksWithAndWithoutNeedsStartInTheOrderOfArrival() {
        var table = SchedulerTable()
        table.check([
            (.arrive(1...1, nil), ""),
            (.arrive(2...2, Self.limit(5)), ""),
            (.arrive(3...3, nil), ""),
            (.slot, "start 1"),
            (.slot, "ask"),
            (.grant, "start 2"),
            (.slot, "start 3"),
        ])
    }

    @Test func aPermitGoesToTheFirstMessageWhicheverRequestGetsIt() {
        var table = SchedulerTable()
        table.check([
            (.arrive(1...2, Self.limit(5)), ""),
            (.slot, "ask"),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .milliseconds(20))), ""),
            (.grant, "start 1"),
            (.slot, "nothing"),
            (.time(20), ""),
            (.slot, "ask"),
            (.grant, "start 2"),
        ])
    }

    @Test func aLimitThatThisWorkerFillsIsNotAskedAndItsSlotPassesOn() {
        var table = SchedulerTable()
        table.check([
            (.arrive(1...3, Self.limit(1)), ""),
            (.slot, "ask"),
            (.slot, "nothing"),
            (.grant, "start 1"),
            (.slot, "nothing"),
            (.end, ""),
            (.slot, "ask with a spare"),
            (.grant, "start 2"),
            (.time(300), ""),
            (.end, "free"),
        ])
    }

    @Test func aSpareSlotThatNoTurnTakesGoesBack() {
        var table = SchedulerTable(slots: [1]) { $0.mayPark = false }
        table.check([
            (.arrive(1...3, Self.limit(1)), ""),
            (.arrive(4...4, nil), ""),
            (.slot, "ask"),
            (.grant, "start 1"),
            (.end, ""),
            (.slot, "ask with a spare"),
            (.grant, "start 2"),
            (.end, ""),
            (.slot, "start 4"),
            (.time(250), "free"),
        ])
    }

    @Test func aRefusalThatARefundHasOvertakenBlocksNothing() {
        var table = SchedulerTable()
        table.check([
            (.arrive(1...1, Needs(Self.rate)), ""),
            (.slot, "ask"),
            (.event(.refunded(Self.rate)), ""),
            (.refuse(.wait(Self.rate, .seconds(60))), ""),
            (.slot, "ask"),
        ])
    }

    @Test func aLongWaitIsParkedAtOnceAndLaterMessagesFollow() {
        var table = SchedulerTable()
        table.check([
            (.arrive(1...1, Needs(Self.rate)), ""),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .seconds(2))), "park 1"),
            (.arrive(2...2, Needs(Self.rate)), "park 2"),
            (.parked, ""),
            (.time(2000), ""),
            (.slot, "ask"),
            (.grant, "fetch"),
            (.fetched(1), "start 1"),
        ])
    }

    @Test func onlyALongLineIsParkedToMakeRoom() {
        var table = SchedulerTable(slots: [1])
        table.check([
            (.arrive(1...8, Self.limit(1, key: "long")), ""),
            (.arrive(9...11, Self.limit(1, key: "short")), ""),
            (.slot, "ask"),
            (.grant, "start 1"),
            (.time(50), "park 2 3 4 5 6 7 8"),
            (.time(1000), ""),
            (.time(1050), "park 9 10 11"),
        ])
    }

    @Test func aShortLineIsParkedIfItLeavesASlotIdle() {
        var table = SchedulerTable(slots: [2]) { $0.window = 3 }
        table.check([
            (.arrive(1...3, Self.limit(1)), ""),
            (.slot, "ask"),
            (.grant, "start 1"),
            (.time(50), "park 2 3"),
        ])
    }

    @Test func aReviewLooksAtSomeLinesOnly() {
        var table = SchedulerTable(slots: [1]) { $0.window = 0 }
        for number in 0..<1000 { _ = table.play(.arrive(number...number, Self.fair("c\(number)"))) }
        _ = table.play(.time(50))
        #expect(table.scheduler.lines.values.count { $0.review?.time.nanoseconds != 0 } == 64)
    }

    @Test func aLineThatWasFoundEmptyIsClosed() {
        var table = SchedulerTable()
        table.check([
            (.event(.found(LineKey(lane: 0, line: .stray(0)), holdingQueue: 0, .init())), ""),
            (.slot, "fetch"),
            (.fetched(nil), "close"),
            (.slot, ""),
            (.time(5000), ""),
        ])
        #expect(table.scheduler.lines.isEmpty && table.scheduler.resources.isEmpty)
    }

    @Test func aLineStaysOpenIfMessagesArriveDuringItsLastFetch() {
        var table = SchedulerTable(slots: [1])
        table.check([
            (.event(.found(LineKey(lane: 0, line: Self.slots), holdingQueue: 0, .init())), ""),
            (.slot, "ask"),
            (.grant, "fetch"),
            (.arrive(1...1, Self.limit(1)), "park 1"),
            (.parked, ""),
            (.fetched(nil), ""),
        ])
    }

    @Test(arguments: [true, false]) func nothingIsParkedFromTheWindowOrARestrictedQueue(isInWindow: Bool) {
        var table = SchedulerTable { $0.mayPark = isInWindow }
        table.check([
            (.arrive(1...16, Needs(Self.rate, waitsInWindow: isInWindow)), ""),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .seconds(60))), ""),
            (.time(10_000), ""),
        ])
    }

    @Test func aFailedMoveKeepsTheMessagesAndIsTriedAgainLater() throws {
        var table = SchedulerTable()
        let pause = Needs(.pause("p"))
        var entry = Scheduler.Entry(batch: DeliveryBatch(bytes: [], deliveries: []), index: 1, epoch: 0)
        entry.needs = pause
        table.check([
            (.arrive(1...1, pause), "park 1"),
            (.event(.parkingFailed(LineKey(lane: 0, line: pause.line), [entry])), ""),
            (.arrive(2...2, pause), ""),
            (.time(9900), ""),
            (.time(10_100), "park 1 2"),
        ])
    }

    @Test func onlyTheCustomerWithTheBacklogIsParked() {
        var table = SchedulerTable(slots: [1]) { $0.widensFrom = 12 }
        table.check([
            (.arrive(1...13, Self.fair("big")), ""),
            (.arrive(14...14, Self.fair("small")), ""),
            (.slot, "start 1"),
            (.time(100), "park 2 3 4 5 6 7 8 9 10 11 12 13"),
            (.parked, "widen"),
            (.end, ""),
            (.slot, "start 14"),
            (.time(300), "narrow"),
        ])
    }

    @Test func equalCustomersWithFewTasksAreNotParked() {
        var table = SchedulerTable()
        var words: [String] = []
        for number in 0..<1800 {
            words += table.play(.arrive(number...number, Self.fair("c\(number % 300)")))
            guard number >= 12 else { continue }
            if number >= 16 { words += table.play(.end) }
            words += table.play(.slot) + table.play(.time(number * 5))
        }
        #expect(words.count == 1788 && words.allSatisfy { $0.hasPrefix("start") })
    }

    @Test func aHundredWaitingPartitionsCostOneRequestForEachToken() {
        var table = SchedulerTable(slots: Array(repeating: 1, count: 100)) { $0.isOrdered = true }
        table.check([
            (.arrive(0...0, Needs(Self.rate)), ""),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .milliseconds(500))), ""),
        ])
        for lane in 1..<100 {
            table.check([
                (.arrive(lane...lane, Needs(Self.rate), lane: lane), ""),
                (.arrive(1000...1000, nil, lane: lane), ""),
            ])
        }
        table.check([
            (.slot, "nothing"),
            (.time(500), ""),
            (.slot, "ask"),
            (.slot, "nothing"),
            (.grant, "start 0"),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .milliseconds(500))), ""),
            (.slot, "nothing"),
            (.time(1000), ""),
            (.slot, "ask"),
            (.grant, "start 1"),
        ])
    }

    @Test func aQueueWithoutAFreeSlotKeepsNoOtherFromALimit() {
        var table = SchedulerTable(slots: [1, 1]) { $0.mayPark = false }
        table.check([
            (.arrive(1...1, Needs(Self.rate)), ""),
            (.slot, "ask"),
            (.refuse(.wait(Self.rate, .milliseconds(500))), ""),
            (.arrive(2...2, nil), ""),
            (.slot, "start 2"),
            (.arrive(3...3, Needs(Self.rate), lane: 1), ""),
            (.time(500), ""),
            (.slot, "ask"),
            (.grant, "start 3"),
        ])
    }

    @Test func changedRulesSendTheMessagesOfLinesToScreeningInTheirOrder() throws {
        var table = SchedulerTable(slots: [1])
        table.check([
            (.arrive(1...1, Self.limit(5)), ""),
            (.arrive(2...2, nil), ""),
            (.arrive(3...3, Self.limit(5)), ""),
            (.event(.rulesChanged(queues: [0])), ""),
            (.slot, "nothing"),
        ])
        var scheduler = table.scheduler
        #expect(scheduler.nextBatch()?.entries.map(\.index) == [1, 2, 3])
    }
}
