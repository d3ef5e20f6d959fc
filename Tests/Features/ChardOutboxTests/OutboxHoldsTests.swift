import CeleryWorker
import ChardBroker
import Logging
import Testing

@testable import ChardOutbox

@Suite("The relay's holds")
struct OutboxHoldsTests {
    private let holds = OutboxHolds(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })

    private func fail(_ id: Int, in destination: String, _ kind: BrokerError.Kind) {
        let row = OutboxRow(
            id: id,
            taskID: "id",
            name: "task",
            args: nil,
            kwargs: [],
            queue: nil,
            eta: nil,
            expires: nil,
            priority: 0,
            headers: [],
            created: 0,
            destination: destination
        )
        holds.hold(row, after: BrokerError(kind: kind, attempt: "publishing", reason: "test"))
    }

    @Test func theFirstFailedRowOfEachDestinationIsProbed() {
        fail(1, in: "a", .rejected)
        fail(2, in: "a", .rejected)
        fail(3, in: "b", .timedOut)
        #expect(holds.takeDueProbes() == ["a": 1, "b": 3])
        holds.release("a")
        #expect(holds.destinations == ["b"])
    }

    @Test func anUnconfirmedProbeIsNotRepeatedAtOnce() {
        fail(1, in: "a", .timedOut)
        fail(1, in: "a", .timedOut)
        #expect(holds.takeDueProbes().isEmpty)
    }

    @Test func theOldestRowDecidesTheHealth() {
        #expect(holds.verdict == .fine)
        fail(2, in: "a", .rejected)
        let full = BrokerError(kind: .rejected, attempt: "publishing", reason: "test")
        #expect(holds.verdict == .impaired("rows for a wait in the outbox: \(full); the queue may be full"))
        fail(1, in: "b", .blocked)
        let blocked = BrokerError(kind: .blocked, attempt: "publishing", reason: "test")
        #expect(holds.verdict == .failing("rows for b wait in the outbox: \(blocked)"))
        holds.removeAll()
        #expect(holds.verdict == .fine)
    }
}
