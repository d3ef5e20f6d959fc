import CeleryProtocol
import Logging
import Synchronization

/// The parts that one running worker consists of, and who knows whom.
///
/// The whole is seen by three only: ``Worker``, which begins and ends it, its health, and what operators ask of it
/// (``ControlCommand``). Every other part has in its initialiser whom it calls; begin to read with ``Intake``.
final class WorkerCore: WorkerPart {
    let site: WorkerSite
    /// The thread that owns the connection to the broker, and what may run at once.
    let broker = BrokerSide()
    let topology: WorkerTopology
    let pool: WorkerPool
    let partitions: PartitionMember?
    /// The life of a message.
    let intake: Intake
    let runs: Runs
    let outbox: Outbox
    let settlement: Settlement
    /// What may keep a task from beginning.
    let revocations: Revocations
    let overrides = TaskOverrides()
    let rateLimits: RateLimits
    let postponement: Postponement
    let flow: FlowKeeper
    /// What some tasks need beside that.
    let leases: TaskLeases
    let workflow: Workflow
    let services: TaskServices
    /// Nil unless the worker runs a Python app.
    let python: PythonHelper?
    /// Whether the app has been sent `worker_ready`.
    let isPythonReady = Atomic<Bool>(false)
    /// What others see of the worker.
    let log: RunLog
    let events: EventSink
    let troubles: Troubles
    let control: ControlPlane
    let shutdown = Shutdown()

    init(
        celery: Celery,
        configuration: WorkerConfiguration,
        nodename: String,
        logger: Logger,
        controls: WorkerControls = WorkerControls(),
        embedding: Engine.Options? = nil
    ) throws {
        celery.registerPythonTasks()
        celery.registerExternalTasks()
        let site = try WorkerSite(celery: celery, configuration: configuration, nodename: nodename, logger: logger)
        let results = celery.results
        let rpc = configuration.resultBackend.isRPC ? RPCResults(celery, configuration.resultBackend) : nil
        let leaseStore = results.map { LeaseStore($0, configuration) }
        control = ControlPlane(controls)
        self.site = site

        events = EventSink(
            format: EventFormat(nodename: nodename, pid: Int(celery.processID)),
            clock: control.clock,
            waker: control.waker,
            isForced: configuration.worker.taskEvents
        )
        log = RunLog(site)
        troubles = celery.troubles
        pool = WorkerPool(site, broker, events: events, hasThreads: embedding?.isStepped != true)
        python = pool.python.map { PythonHelper($0, site) }
        partitions = PartitionMember(site, pool, broker)
        topology = WorkerTopology(site, broker, troubles, partitions: partitions?.settings)
        outbox = Outbox(results: results?.commands, keepsDocuments: embedding != nil, waker: broker.waker)

        let repeater = Repeater(pool: pool, troubles: troubles)
        let flowParts = FlowParts(site, pool, broker, outbox: outbox, events: events, troubles: troubles, python: python)
        let release = HoldRelease(site, pool, broker, flowParts, repeater)
        runs = Runs(site, release)
        flow = FlowKeeper(site, flowParts, pool, broker, runs, release)
        services = TaskServices(
            site,
            log: log,
            events: events,
            roster: control.roster,
            leases: leaseStore,
            rpc: rpc,
            runs: runs,
            broker: broker,
            repeater: repeater,
            python: python
        )
        let endings = python.map { [outbox, pool] in
            PythonEndings(site: site, helper: $0, outbox: outbox, pool: pool, repeater: repeater)
        }
        let messages = ResultMessages(rpc: rpc, repeater: repeater)
        let deadLetters = DeadLetters(site: site, repeater: repeater)
        let starts = StartCounter(site: site)
        workflow = services.workflow
        postponement = Postponement(site, pool, broker, outbox: outbox, events: events, repeater: repeater)
        leases = TaskLeases(site, leaseStore, runs, pool, broker, outbox: outbox, repeater: repeater, workflow: workflow)
        settlement = Settlement(
            site,
            runs,
            pool.runners,
            outbox: outbox,
            log: log,
            events: events,
            services: services,
            workflow: workflow,
            leases: leases,
            release: release,
            messages: messages,
            postponement: postponement,
            deadLetters: deadLetters,
            starts: starts,
            python: endings,
            observer: embedding
        )

        revocations = Revocations(configuration.worker, results: results, running: runs.running, logger: logger)
        rateLimits = RateLimits(results: results, logger: logger, clock: site.clock)
        let runner = python.map { [pool, runs, outbox, events, services] in
            PythonRunner(site, $0, pool, runs: runs, outbox: outbox, events: events, services: services)
        }
        let gates = Gates(
            admission: AdmissionGate(revocations: revocations, clock: site.clock),
            flow: flowParts.gates(revocations, broker, site.clock),
            rate: RateGate(limits: rateLimits, broker: broker, held: postponement.held, clock: site.clock),
            lease: LeaseGate(leases: leases),
            redelivery: Redelivery(
                site,
                runs,
                broker,
                outbox: outbox,
                starts: starts,
                troubles: troubles,
                revocations: revocations,
                workflow: workflow
            )
        )
        let refusals = Refusals(
            site: site,
            runs: runs,
            log: log,
            events: events,
            deadLetters: deadLetters,
            release: release,
            settlement: settlement,
            python: endings
        )
        let departures = Departures(
            site: site,
            broker: broker,
            runs: runs,
            release: release,
            refusals: refusals,
            postponement: postponement,
            parking: flowParts.parking,
            starts: starts,
            outbox: outbox
        )
        intake = Intake(
            site,
            Intake.Parts(
                pool: pool,
                overrides: overrides,
                flow: flowParts.state,
                parking: flowParts.parking,
                leases: leases,
                gates: gates,
                departures: departures,
                runs: runs,
                events: events,
                log: log,
                outbox: outbox,
                services: services,
                settlement: settlement,
                python: runner,
                embedding: embedding
            )
        )
    }
}

extension WorkerCore {
    /// Whom the thread with the connection calls.
    var connectionParts: ConsumerLoop.Parts {
        ConsumerLoop.Parts(
            site: site,
            broker: broker,
            topology: topology,
            pool: pool,
            worn: WornMessages(site: site, outbox: outbox),
            outbox: outbox,
            intake: intake,
            settlement: settlement,
            events: events,
            troubles: troubles
        )
    }
}
