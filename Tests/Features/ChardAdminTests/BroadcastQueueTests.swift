import CeleryProtocol
import ChardAMQP
import ChardRabbitMQ
import Testing

@testable import ChardAdmin
@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

/// Tasks that each worker runs.
struct BroadcastQueueTests {
    private let settings: QueueSettings = {
        var queue = QueueSettings(name: "reload")
        queue.exchangeType = .fanout
        return queue
    }()

    @Test func eachWorkerHasAQueueOfItsOwn() {
        let one = settings.ofOneWorker
        let other = settings.ofOneWorker
        #expect(one.name.hasPrefix("bcast.") && one.name != other.name)
        #expect(one.exchange == "reload" && one.deadLetterQueue == "reload.dead" && one.title == "reload")
        #expect(one.isCalled("reload") && one.isCalled(one.name) && !one.isCalled(other.name))
        #expect(one.ofOneWorker == one)
        #expect(one.declarationArguments["x-expires"] != nil)
        #expect(QueueSettings(name: "orders").ofOneWorker.name == "orders")
    }

    @Test func nobodyElseMakesOne() {
        let plan = TopologyPlan(queues: [settings])
        #expect(plan.exchanges == [.init(name: "reload", type: "fanout")])
        #expect(plan.queues.map(\.name) == ["reload.dead"] && plan.bindings.isEmpty)
    }

    @Test func sendersGoByTheExchange() {
        let catalogue = QueueCatalogue(queues: [settings, QueueSettings(name: "orders")])
        func exchange(_ queue: String) -> String {
            catalogue.addressed(BrokerMessage(exchange: "", routingKey: queue, properties: [], body: [])).exchange
        }
        #expect(exchange("reload") == "reload" && exchange("orders").isEmpty)
    }

    @Test func aForgottenSharedQueueIsAProblem() {
        let status = { QueueStatus(messages: 3, consumers: $0) }
        let found = SettingsCheck.queue(settings, status: status(0), dead: nil)
        #expect(found.map(\.level) == [.problem] && found[0].text.contains("delete it"))
        #expect(SettingsCheck.queue(settings, status: nil, dead: nil).map(\.level) == [.ok])
    }

    /// One lease would let one worker alone run it.
    @Test func itsTasksHaveNoLease() {
        var options = TaskOptions()
        options.leased = true
        #expect(TaskRules(queue: QueueSettings(name: "q"), task: options, settings: nil).isLeased)
        #expect(!TaskRules(queue: settings.ofOneWorker, task: options, settings: nil).isLeased)
    }
}
