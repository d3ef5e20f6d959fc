@testable import ChardEngine

/// A run of a message, without a broker.
enum TestRun {
    static func make(
        _ message: TaskMessage,
        task: RegisteredTask = RegisteredTask(name: "examples.add", options: TaskOptions()) { _ in [] },
        queue: QueueSettings = QueueSettings(name: "q")
    ) -> TaskRun {
        let lane = Lane(index: 0, queue: queue, registry: TaskRegistry(), catalogue: .celeryDefault)
        let entry = PriorityDispatch.Entry(batch: DeliveryBatch(bytes: [], deliveries: []), index: 0, epoch: 0)
        let rules = TaskRules(queue: queue, task: task.options, settings: nil)
        return TaskRun(
            delivery: Delivery(entry, lane: lane),
            message: message,
            known: KnownTask(task: task, rules: rules)
        )
    }
}
