/// The pool, the outputs and the other objects that most components of the engine use.
package final class EngineResources: Sendable {
    let context: WorkerContext
    let broker = ConsumerHandle()
    let pool: WorkerPool
    package let outbox: Outbox
    let events: EventSink
    let log: RunLog
    let retrier: Retrier
    let tokens: MessageTokens
    package let records: RunRecords
    /// The connection to the app's main process. Nil unless the worker runs a Python app.
    let python: PythonHelper?
    /// The options of an engine that runs in memory, as in tests. Nil in a real worker.
    let embedding: Engine.Options?

    init(_ context: WorkerContext, _ observers: Pipeline.Observers, embedding: Engine.Options?) {
        self.context = context
        self.embedding = embedding
        events = EventSink(
            format: EventFormat(nodename: context.nodename, pid: Int(context.celery.processID)),
            clock: observers.clock,
            waker: observers.waker,
            isForced: context.configuration.worker.taskEvents,
            keys: context.configuration.encryption.keys
        )
        log = RunLog(context)
        tokens = MessageTokens(context)
        records = RunRecords(context, broker)
        pool = WorkerPool(context, broker, events: events, hasThreads: embedding?.isStepped != true)
        python = pool.python.map { PythonHelper($0, context) }
        python?.buildMessages(for: context.celery)
        outbox = Outbox(
            results: context.celery.results?.commands,
            keepsDocuments: embedding != nil,
            waker: broker.waker
        )
        retrier = Retrier(pool: pool, troubles: context.celery.troubles)
    }

    /// The app's main process, or its substitute in a simulation.
    var pythonHost: (any PythonHost)? { embedding?.python ?? python }
}

/// A component that uses the ``EngineResources``. Code that runs for every task stores what it needs instead.
package protocol EngineComponent: WorkerComponent {
    var resources: EngineResources { get }
}

extension EngineComponent {
    package var context: WorkerContext { resources.context }
    package var broker: ConsumerHandle { resources.broker }
    package var pool: WorkerPool { resources.pool }
    package var outbox: Outbox { resources.outbox }
    package var events: EventSink { resources.events }
    package var log: RunLog { resources.log }
    package var troubles: FailureTracker { resources.retrier.troubles }
    package var python: PythonHelper? { resources.python }
    var retrier: Retrier { resources.retrier }
}
