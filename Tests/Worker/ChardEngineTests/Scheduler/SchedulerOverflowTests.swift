import ChardIO
import Testing

@testable import ChardEngine

/// How an overflow queue is read. Each row is an event, and the actions that follow from it.
struct SchedulerOverflowTests {
    private static let overflow = LineKey(lane: 0, line: .overflow(task: "t"))
    private static let ada = LineKey(lane: 0, line: .limit(task: "t", key: "ada"))

    private static func position(_ time: Int) -> OverflowIndex.Position {
        OverflowIndex.Position(priority: 0, time: Int64(time))
    }

    /// A table in which Ada's messages 1 and 2 have been read, and wait for a rate limit.
    private static func waitingTable() -> SchedulerTable {
        var table = SchedulerTable()
        table.check([
            (.event(.found(overflow, holdingQueue: 0, .init())), ""),
            (.slot, "fetch"),
            (.slot, "nothing"),
            (.fetchedOverflow(1, ada.line), ""),
            (.slot, "ask"),
            (.refuse(.wait(.rate(task: "t"), .seconds(3600))), ""),
            (.slot, "fetch"),
            (.fetchedOverflow(2, ada.line), ""),
            (.time(50), "reserve"),
        ])
        return table
    }

    @Test func aWaitingLineIsPromotedInOrder() {
        var table = Self.waitingTable()
        table.check([
            (.event(.reserved(Self.ada, isGranted: true)), "promote 1 2"),
            (.slot, "fetch"),
            (.fetchedOverflow(3, Self.ada.line), "promote 3"),
        ])
    }

    @Test func aNewMessageDoesNotPassThoseThatWereReadAhead() {
        var table = Self.waitingTable()
        table.check([(.arrive(9...9, Needs(Self.ada.line)), "park 9")])
        #expect(table.scheduler.mustOverflow(Self.ada))
    }

    @Test func messagesReturnBeforeTheConsumerTimeout() {
        var table = Self.waitingTable()
        table.check([
            (.time(600_000), ""),
            (.event(.reserved(Self.ada, isGranted: false)), ""),
            (.time(601_000), "requeue 1 2"),
        ])
    }

    @Test(arguments: [true, false]) func aLineDoesNotFetchFromAHoldingQueueThatAnotherHasGot(isFoundFirst: Bool) {
        var table = SchedulerTable()
        let former = LineKey(lane: 0, line: .stray(7))
        let start = MonotonicTime(nanoseconds: 0)
        let found = SchedulerTable.Row.event(.found(former, holdingQueue: 7, .init(), askedAt: start))
        let assigned = SchedulerTable.Row.event(.assigned(Self.ada, holdingQueue: 7))
        table.check([(isFoundFirst ? found : assigned, ""), (.time(10), ""), (isFoundFirst ? assigned : found, "")])
        #expect(table.play(.slot) != ["fetch"])

        // Workers of 0.4.0 let lines share a holding queue, which the next poll shows.
        table.check([(.time(20), ""), (.event(.found(former, holdingQueue: 7, .init())), ""), (.slot, "fetch")])
    }

    @Test func aKeyInTheOverflowQueueHasNoLine() {
        var table = SchedulerTable { $0.hasTurns = false }
        for number in 1...2000 {
            let key = LineKey(lane: 0, line: .limit(task: "t", key: "\(number)"))
            #expect(table.play(.arrive(number...number, Needs(key.line))) == ["park \(number)"])
            _ = table.play(.event(.overflowed(key, [Self.position(number)], holdingQueue: 0)))
        }
        #expect(Array(table.scheduler.lines.keys) == [Self.overflow])
    }

    @Test func theIndexForgetsLinesWhoseMessagesHaveLeft() {
        var index = OverflowIndex()
        let keys = (1...5000).map { LineKey(lane: 0, line: .limit(task: "t", key: "\($0)")) }
        for (offset, key) in keys.enumerated() {
            index.add(key, at: Self.position(offset + 1), held: keys.prefix(1))
            // Another worker reads nine messages in ten.
            if offset.isMultiple(of: 10) { index.markRead(at: Self.position(offset)) }
        }
        #expect(keys.filter(index.contains) == Array(keys.suffix(10)))
        #expect(index.size <= 1024)

        index.rewind()
        #expect(index.contains(keys[0]))
        index.markAllRead()
        #expect(index.isEmpty)
    }
}
