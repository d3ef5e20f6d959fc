import CeleryProtocol
import ChardAMQP
import ChardTestSettings
import ChardTestWaiting
@testable import ChardSettings
import Logging

@testable import CeleryWorker
@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine

/// What a runner would have made of a message, without a broker.
enum TestRun {
    /// A core that is connected to nothing.
    static func core(
        _ configuration: WorkerConfiguration = WorkerConfiguration(),
        controls: WorkerControls = WorkerControls()
    ) throws -> WorkerCore {
        let celery = Celery(configuration: configuration, logger: .silent)
        return try WorkerCore(
            celery: celery,
            configuration: configuration,
            nodename: "celery@test",
            logger: celery.logger,
            controls: controls
        )
    }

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
