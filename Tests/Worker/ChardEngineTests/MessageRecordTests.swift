import Testing

@testable import ChardEngine

struct MessageRecordTests {
    typealias Arrival = MessageRecord.Arrival

    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let arrival: Arrival
        /// What the store would say, if it were asked.
        var stored = MessageRecord()
        /// The facts that the decision asks for, in order.
        var reads: [MessageRecord.Fact] = []
        let decision: MessageRecord.Decision
    }

    private static let redelivery = Arrival(isRepeat: true, hasUniqueID: true, maxStarts: 3)
    private static let succeeded = StartCount(number: 2, outcome: .succeeded)

    static let table = [
        Row(
            testDescription: "a first delivery",
            arrival: Arrival(hasUniqueID: true),
            decision: .run(isIDReused: false)
        ),
        Row(
            testDescription: "the first copy",
            arrival: Arrival(needsClaim: true),
            stored: MessageRecord(hasClaim: true),
            reads: [.claim],
            decision: .run(isIDReused: false)
        ),
        Row(
            testDescription: "a second copy, which counts no start",
            arrival: Arrival(needsClaim: true, isRepeat: true),
            stored: MessageRecord(hasClaim: false),
            reads: [.claim],
            decision: .skip(.copy)
        ),
        Row(
            testDescription: "the last allowed start",
            arrival: redelivery,
            stored: MessageRecord(starts: StartCount(number: 3)),
            reads: [.starts],
            decision: .run(isIDReused: false)
        ),
        Row(
            testDescription: "one start too many",
            arrival: redelivery,
            stored: MessageRecord(starts: StartCount(number: 4)),
            reads: [.starts],
            decision: .deadLetter(starts: 4)
        ),
        Row(
            testDescription: "a success at the last start, whose acknowledgement was lost",
            arrival: redelivery,
            stored: MessageRecord(starts: StartCount(number: 4, outcome: .succeeded), hasReceipt: true),
            reads: [.starts, .receipt],
            decision: .skip(.ended(.succeeded))
        ),
        Row(
            testDescription: "an attempt that has sent its retry",
            arrival: redelivery,
            stored: MessageRecord(starts: StartCount(number: 2, outcome: .retried), hasReceipt: true),
            reads: [.starts, .receipt],
            decision: .skip(.ended(.retried))
        ),
        Row(
            testDescription: "a second message with the ID of one that has succeeded",
            arrival: redelivery,
            stored: MessageRecord(starts: succeeded, hasReceipt: false),
            reads: [.starts, .receipt],
            decision: .run(isIDReused: true)
        ),
        Row(
            testDescription: "a message that its sender has sent again",
            arrival: Arrival(isRepeat: true, isResent: true, hasUniqueID: true, maxStarts: 3),
            stored: MessageRecord(starts: succeeded),
            reads: [.starts],
            decision: .skip(.ended(.succeeded))
        ),
        Row(
            testDescription: "a custom ID, whose digest decides nothing",
            arrival: Arrival(isRepeat: true, isResent: true, maxStarts: 3),
            stored: MessageRecord(starts: succeeded, hasReceipt: true),
            reads: [.starts],
            decision: .run(isIDReused: false)
        ),
        Row(
            testDescription: "a custom ID with a tag",
            arrival: Arrival(isRepeat: true, hasTag: true, maxStarts: 3),
            stored: MessageRecord(starts: succeeded, hasReceipt: true),
            reads: [.starts, .receipt],
            decision: .skip(.ended(.succeeded))
        ),
        Row(
            testDescription: "a task that was acknowledged early, and has started",
            arrival: Arrival(isRepeat: true, hasUniqueID: true, hasEarlyReceipt: true),
            stored: MessageRecord(hasReceipt: true),
            reads: [.receipt],
            decision: .skip(.started)
        ),
        Row(
            testDescription: "a task that is acknowledged early, and was only prefetched",
            arrival: Arrival(isRepeat: true, hasUniqueID: true, hasEarlyReceipt: true, maxStarts: 3),
            stored: MessageRecord(starts: succeeded, hasReceipt: false),
            reads: [.receipt, .starts],
            decision: .run(isIDReused: true)
        ),
    ]

    @Test(arguments: table) func theDecisionReadsOnlyWhatItNeeds(row: Row) {
        var record = MessageRecord()
        for fact in row.reads {
            #expect(record.decide(row.arrival) == .read(fact))
            switch fact {
            case .claim: record.hasClaim = row.stored.hasClaim
            case .starts: record.starts = row.stored.starts
            case .receipt: record.hasReceipt = row.stored.hasReceipt
            }
        }
        #expect(record.decide(row.arrival) == row.decision)
    }
}
