import ChardHTTP
import ChardRabbitMQManagement
import Testing

@testable import ChardAdmin
@testable import ChardConfig
@testable import ChardSettings

/// What plain clients get from RabbitMQ when they declare a queue.
struct DefaultQueueTypeTests {
    private typealias Queue = RabbitMQManagement.Queue

    /// A queue keeps its type, and a declaration without one would ask for the new default.
    @Test func whoWouldBeRefusedIsNamed() {
        var found = TopologyState()
        func queue(_ name: String, _ type: String, _ arguments: [String: JSONValue] = [:]) -> Queue {
            var queue = Queue(name: name)
            queue.type = type
            queue.arguments = arguments
            return queue
        }
        var transient = queue("transient", "classic")
        transient.durable = false
        var own = queue("own", "classic")
        own.exclusive = true
        found.queues = [
            queue("old", "classic", ["x-queue-type": .string("classic")]), queue("plain", "classic"), transient, own,
            queue("new", "quorum", ["x-queue-type": .string("quorum")]),
            queue("delay", "classic", ["x-message-ttl": .integer(1)]),
        ]
        #expect(found.queuesRefused(withDefault: .quorum) == ["old", "plain"])
        #expect(found.queuesRefused(withDefault: .classic).isEmpty, "it is declared with its type")
        found.defaultQueueType = "quorum"
        #expect(found.queuesRefused(withDefault: .classic) == ["new"])
    }

    @Test func anotherTypeIsADifference() {
        let plan = TopologyPlan(queues: [])
        var found = TopologyState()
        func differences(_ type: QueueSettings.Kind?) -> [TopologyDiff.Difference.Kind] {
            TopologyDiff(plan: plan, found: found, defaultQueueType: type).differences.map(\.kind)
        }
        #expect(differences(.classic).isEmpty && differences(.quorum) == [.different])
        found.defaultQueueType = "quorum"
        #expect(differences(.quorum).isEmpty && differences(nil).isEmpty)
    }
}
