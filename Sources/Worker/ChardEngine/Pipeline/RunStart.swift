/// What happens at the moment when a task's code starts.
struct RunStart: WorkerComponent {
    let context: WorkerContext
    let runs: Runs
    let events: EventSink
    let outbox: Outbox
    let log: RunLog
    let services: TaskServices

    init(_ services: TaskServices) {
        (self.services, context, runs) = (services, services.context, services.runs)
        (events, outbox, log) = (services.events, services.outbox, services.log)
    }

    /// Notifies monitors, and sends Celery's early acknowledgement.
    @inline(__always)
    func announce(_ run: TaskRun) {
        events.started(run, traceID: runs.isTraced ? run.span?.traceID : nil)
        guard run.known.rules.delivery == .atMostOnce else { return }
        outbox.append(Outbox.Item(run, .acknowledge))
        outbox.flush()
    }

    /// The same for a runner that leaves the log and the state STARTED to the worker.
    @inline(__always)
    func announceAndRecord(_ run: TaskRun) async {
        announce(run)
        log.received(run)
        if context.configuration.worker.trackStarted { await services.storeStarted(run) }
    }
}
