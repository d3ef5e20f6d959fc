import ChardAdmin
import ChardHTTP
import ChardRabbitMQManagement
import Testing

struct StuckDelaysTests {
    /// What is stuck after one reading every five seconds.
    private func stuck(_ counts: [Int], in name: String = "chard.delay.level.3") -> [StuckDelays.Queue] {
        var delays = StuckDelays()
        for (index, count) in counts.enumerated() {
            var queue = RabbitMQManagement.Queue(name: name)
            queue.messagesInTransit = count
            delays.observe([queue], now: Double(index * 5))
        }
        return delays.stuck(for: 10, now: Double((counts.count - 1) * 5))
    }

    @Test(arguments: [[3, 3, 3], [0, 1, 8, 8, 8], [32, 90, 400]])
    func messagesThatStayInTransitAreStuck(counts: [Int]) {
        #expect(stuck(counts).map(\.messages) == [counts.last])
    }

    @Test(arguments: [[3, 3], [0, 0, 0], [1, 2, 5], [400, 90, 32], [3, 3, 3, 0], [3, 0, 3]])
    func busyQueuesAreNotStuck(counts: [Int]) {
        #expect(stuck(counts).isEmpty)
    }

    @Test func onlyDelayQueuesCount() {
        #expect(stuck([3, 3, 3], in: "mail").isEmpty)
        #expect(stuck([3, 3, 3], in: "celery_delayed_0").count == 1)
    }

    @Test func theAdviceNamesTheTargetOfAGate() {
        #expect(stuck([1, 1, 1], in: "chard.delay.to.mail").first?.advice.contains("queue mail exists") == true)
    }
}
