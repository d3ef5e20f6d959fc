import Synchronization

/// Performs the steps that come just before a task's code starts: the early acknowledgement, the events and the log.
struct RunStart: WorkerComponent {
    /// How long after its expiry a task may still start, if it expired while its acknowledgement was being confirmed.
    private static let expiryToleranceMicroseconds: Int64 = 1_000_000

    let context: WorkerContext
    let runs: Runs
    let events: EventSink
    let outbox: Outbox
    let log: RunLog
    let services: TaskServices
    private let records: RunRecords

    init(_ services: TaskServices) {
        self.services = services
        context = services.context
        runs = services.runs
        events = services.events
        outbox = services.outbox
        log = services.log
        records = services.resources.records
    }

    /// Sends Celery's early acknowledgement, notifies monitors, and starts the run's clock.
    ///
    /// - Parameter start: Called once, on any thread. With `false`, the task's code must not run.
    func announce(_ run: TaskRun, then start: @escaping @Sendable (_ mayStart: Bool) -> Void) {
        guard awaitsAcknowledgement(run) else {
            run.begin()
            announceAtOnce(run)
            return start(true)
        }

        run.pause()
        var item = acknowledgement(of: run)
        item.record = records.begin(run)
        // As under Celery, a task does not expire while it waits for a child, so an expiry in the past is ignored.
        let expiry = run.message.expires.map(\.microsecondsSince1970).flatMap { $0 >= clock.wallTime ? $0 : nil }
        item.start = { isConfirmed in
            // The task may have been terminated meanwhile.
            guard isConfirmed, !run.state.withLock(\.isSettled) else { return start(false) }
            if let expiry, clock.wallTime - expiry > Self.expiryToleranceMicroseconds {
                run.state.withLock { $0.hasExpired = true }
                return start(false)
            }
            run.begin()
            notifyMonitors(run)
            start(true)
        }
        outbox.append(item)
        outbox.flush()
    }

    /// Announces a run, logs it and stores the state STARTED, for a runner that does not do that itself. Returns
    /// whether the task's code may run.
    @inline(__always)
    func announceAndRecord(_ run: TaskRun) async -> Bool {
        if !awaitsAcknowledgement(run) {
            announceAtOnce(run)
        } else if await !withCheckedContinuation({ waiter in announce(run) { waiter.resume(returning: $0) } }) {
            return false
        }
        log.received(run)
        if context.configuration.worker.trackStarted { await services.storeStarted(run) }
        return true
    }

    /// The report of a run that was not allowed to start.
    func report(ofUnstarted run: TaskRun) -> RunReport {
        RunReport(run.state.withLock(\.hasExpired) ? .revoked(reason: "expired") : .notStarted)
    }

    /// Whether the task starts only after its early acknowledgement or its record is confirmed. A disconnected worker
    /// would otherwise run its whole prefetch, and then lose it to another worker.
    @inline(__always)
    private func awaitsAcknowledgement(_ run: TaskRun) -> Bool {
        run.known.rules.delivery == .atMostOnce && (records.isInBroker || records.applies(to: run))
    }

    private func acknowledgement(of run: TaskRun) -> Outbox.Item {
        run.state.withLock { $0.isAcknowledged = true }
        return Outbox.Item(run, .acknowledge)
    }

    @inline(__always)
    private func announceAtOnce(_ run: TaskRun) {
        notifyMonitors(run)
        guard run.known.rules.delivery == .atMostOnce else { return }
        outbox.append(acknowledgement(of: run))
        outbox.flush()
    }

    @inline(__always)
    private func notifyMonitors(_ run: TaskRun) {
        events.started(run, traceID: runs.isTraced ? run.span?.traceID : nil)
    }
}
