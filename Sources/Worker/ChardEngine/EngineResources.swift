/// The pool, the outputs and the other objects that most components of the engine use.
package final class EngineResources: Sendable {
    let site: WorkerSite
    let broker = BrokerSide()
    let pool: WorkerPool
    package let outbox: Outbox
    let events: EventSink
    let log: RunLog
    let repeater: Retrier
    /// Nil unless the worker runs a Python app.
    let python: PythonHelper?
    /// Nil in a worker with connections.
    let embedding: Engine.Options?

    init(_ site: WorkerSite, _ observers: Pipeline.Observers, embedding: Engine.Options?) {
        self.site = site
        self.embedding = embedding
        events = EventSink(
            format: EventFormat(nodename: site.nodename, pid: Int(site.celery.processID)),
            clock: observers.clock,
            waker: observers.waker,
            isForced: site.configuration.worker.taskEvents,
            keys: site.configuration.encryption.keys
        )
        log = RunLog(site)
        pool = WorkerPool(site, broker, events: events, hasThreads: embedding?.isStepped != true)
        python = pool.python.map { PythonHelper($0, site) }
        outbox = Outbox(results: site.celery.results?.commands, keepsDocuments: embedding != nil, waker: broker.waker)
        repeater = Retrier(pool: pool, troubles: site.celery.troubles)
    }

    /// The app's main process, or its substitute in a simulation.
    var pythonHost: (any PythonHost)? { embedding?.python ?? python }
}

/// A component that uses the ``EngineResources``. Code that runs for every task stores what it needs instead.
package protocol EngineComponent: WorkerPart {
    var resources: EngineResources { get }
}

extension EngineComponent {
    package var site: WorkerSite { resources.site }
    package var broker: BrokerSide { resources.broker }
    package var pool: WorkerPool { resources.pool }
    package var outbox: Outbox { resources.outbox }
    package var events: EventSink { resources.events }
    package var log: RunLog { resources.log }
    package var troubles: Troubles { resources.repeater.troubles }
    package var python: PythonHelper? { resources.python }
    var repeater: Retrier { resources.repeater }
}
