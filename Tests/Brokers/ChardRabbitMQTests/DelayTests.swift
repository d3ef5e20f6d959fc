import CeleryProtocol
import ChardAMQP
@testable import ChardSettings
import Testing

@testable import ChardRabbitMQ
@testable import ChardClient
@testable import ChardConfig

struct DelayTests {
    @Test(
        arguments: [
            (0.0, nil), (0.99, nil), (1.0, 0), (1.9, 0), (2.0, 1), (3.9, 1), (16.0, 4), (3600.0, 11), (1e9, 20),
        ] as [(Double, Int?)]
    )
    func aDelayTakesTheLargestPowerOfTwoThatFits(seconds: Double, level: Int?) {
        #expect(DelayQueue.level(of: .seconds(seconds)) == level)
    }

    @Test(arguments: [(0.99, nil), (1.0, -1), (1.5, 0), (4.0, 1), (4.49, 1), (4.5, 2)] as [(Double, Int?)])
    func aDelayEndsHalfASecondEarlyOrMore(seconds: Double, level: Int?) {
        #expect(DelayQueue.level(endingBefore: .seconds(seconds)) == level)
    }

    @Test func highPrioritiesWaitApartWhereQuorumQueuesHavePriorities() {
        func name(_ priority: UInt8?, _ version: String) -> String {
            DelayQueue(level: 3, priority: priority, RabbitMQVersion(version)).name
        }
        #expect([name(5, "4.0"), name(255, "4.3")].allSatisfy { $0 == "chard.delay.level.3.high" })
        #expect([name(4, "4.2"), name(nil, "4.2"), name(9, "3.13")].allSatisfy { $0 == "chard.delay.level.3" })
    }

    @Test func whatWaitsIsKeptUntilTheNextQueueHasIt() {
        #expect(DelayQueue(level: 3).name == "chard.delay.level.3")
        #expect(DelayQueue(level: -1).name == "chard.delay.level.500ms")
        let safe = DelayQueue(level: 3).arguments(RabbitMQVersion(3, 10))
        #expect(safe["x-message-ttl"] == .integer(8000))
        #expect(safe["x-queue-type"] == .string("quorum"))
        #expect(safe["x-dead-letter-strategy"] == .string("at-least-once"))
        let old = DelayQueue(level: 3).arguments(RabbitMQVersion(3, 9))
        #expect(old == ["x-message-ttl": .integer(8000), "x-dead-letter-exchange": .string("")])
    }

    @Test func eachTargetHasAGateOfItsOwn() {
        let gate = DelayGate(target: "orders")
        #expect(gate.name == "chard.delay.to.orders")
        #expect(gate.arguments(RabbitMQVersion(4, 0))["x-dead-letter-routing-key"] == .string("orders"))
        #expect(gate.arguments(RabbitMQVersion(4, 0))["x-message-ttl"] == .integer(0))
        let long = [1, 2].map { DelayGate(target: String(repeating: "q", count: 240) + "\($0)").name }
        #expect(long.allSatisfy { $0.utf8.count <= 255 && $0.hasPrefix("chard.delay.to.") })
        #expect(long[0] != long[1])
    }

    @Test func whatComesToItsQueueAgainIsNeitherDroppedNorRefused() {
        var properties = BasicProperties()
        properties.headers = [
            "task": "t", "x-death": [], "x-first-death-queue": "q", "x-last-death-reason": "expired", "x-delivery-count": 4,
        ]
        properties.userID = "somebody"
        properties.messageID = "m"
        let again = properties.forTheSameQueue
        #expect(again.headers == ["task": "t"])
        #expect(again.userID == nil)
        #expect(again.messageID == "m")
    }

    @Test func backOffDoublesUpToItsCap() {
        let backoff = RetryPolicy.Backoff.exponential(jitter: false)
        #expect(
            (0..<7).map { backoff.delay(beforeRetry: $0, random: 0).secondsText } == [
                "1", "2", "4", "8", "16", "16", "16",
            ]
        )
    }

    @Test func jitterStaysBetweenHalfAndWhole() {
        let backoff = RetryPolicy.Backoff.exponential()
        #expect(backoff.delay(beforeRetry: 2, random: 0) == .seconds(2))
        #expect(backoff.delay(beforeRetry: 2, random: 1) == .seconds(4))
    }
}
