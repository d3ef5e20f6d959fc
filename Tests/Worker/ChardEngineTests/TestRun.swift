@testable import ChardEngine

/// A run of a message, without a broker.
enum TestRun {
    static func make(
        _ message: TaskMessage,
        task: RegisteredTask = RegisteredTask(name: "examples.add", options: TaskOptions()) { _ in [] },
        queue: QueueSettings = QueueSettings(name: "q")
    ) -> TaskRun {
        let lane = Lane(index: 0, queue: queue, registry: TaskRegistry(), catalogue: .celeryDefault)
        let empty = BrokerMessage(exchange: "", routingKey: queue.name, properties: [], body: [])
        let batch = DeliveryBatch.single(empty, redelivered: false, channel: 0, tag: 0)
        let entry = PriorityDispatch.Entry(batch: batch, index: 0, epoch: 0)
        let rules = TaskRules(queue: queue, task: task.options, settings: nil)
        return TaskRun(
            delivery: Delivery(entry, lane: lane),
            message: message,
            known: KnownTask(task: task, rules: rules)
        )
    }
}
