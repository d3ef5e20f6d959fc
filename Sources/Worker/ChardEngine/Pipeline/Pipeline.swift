import CeleryProtocol
import ChardIO
import Logging

/// Puts the parts of the engine together. Each part has in its initialiser whom it calls; begin to read with `Intake`.
package final class Pipeline: WorkerPart {
    /// What the engine shares with the thread that sends events.
    package struct Observers {
        package var clock = LamportClock()
        package var waker = Waker()
        package var roster = Roster()

        package init(clock: LamportClock = LamportClock(), waker: Waker = Waker(), roster: Roster = Roster()) {
            self.clock = clock
            self.waker = waker
            self.roster = roster
        }
    }

    package let site: WorkerSite
    package let broker = BrokerSide()
    package let pool: WorkerPool
    package let intake: Intake
    package let runs: Runs
    package let outbox: Outbox
    package let settlement: Settlement
    package let revocations: Revocations
    package let overrides = TaskOverrides()
    package let rateLimits: RateLimits
    package let postponement: Postponement
    package let flow: FlowKeeper
    package let leases: TaskLeases
    let workflow: Workflow
    package let services: TaskServices
    package let python: PythonHelper?
    package let log: RunLog
    package let events: EventSink
    package let troubles: Troubles

    /// - Parameter embedding: Nil in a worker with connections.
    package init(
        celery: Celery,
        configuration: WorkerConfiguration,
        nodename: String,
        logger: Logger,
        observers: Observers = Observers(),
        embedding: Engine.Options? = nil
    ) throws {
        celery.registerPythonTasks()
        celery.registerExternalTasks()
        let site = try WorkerSite(celery: celery, configuration: configuration, nodename: nodename, logger: logger)
        let results = celery.results
        let rpc = configuration.resultBackend.isRPC ? RPCResults(celery, configuration.resultBackend) : nil
        let leaseStore = celery.resultStore?.leases(configuration)
        self.site = site

        events = EventSink(
            format: EventFormat(nodename: nodename, pid: Int(celery.processID)),
            clock: observers.clock,
            waker: observers.waker,
            isForced: configuration.worker.taskEvents,
            keys: configuration.encryption.keys
        )
        log = RunLog(site)
        troubles = celery.troubles
        pool = WorkerPool(site, broker, events: events, hasThreads: embedding?.isStepped != true)
        python = pool.python.map { PythonHelper($0, site) }
        let host: (any PythonHost)? = embedding?.python ?? python
        outbox = Outbox(results: results?.commands, keepsDocuments: embedding != nil, waker: broker.waker)

        let repeater = Repeater(pool: pool, troubles: troubles)
        let flowParts = FlowParts(
            site,
            pool,
            broker,
            outbox: outbox,
            events: events,
            troubles: troubles,
            python: host
        )
        let release = HoldRelease(site, pool, broker, flowParts, repeater)
        runs = Runs(site, pool, broker, release)
        flow = FlowKeeper(site, flowParts, pool, broker, runs, release)
        services = TaskServices(
            site,
            log: log,
            events: events,
            roster: observers.roster,
            leases: leaseStore,
            rpc: rpc,
            runs: runs,
            broker: broker,
            repeater: repeater,
            python: python
        )
        let endings = host.map { [outbox, pool] in
            PythonEndings(site: site, host: $0, outbox: outbox, pool: pool, repeater: repeater)
        }
        let start = RunStart(site: site, runs: runs, events: events, outbox: outbox, log: log, services: services)
        let executor: (any PythonExecutor)? =
            embedding?.python ?? python.map { [pool, services] in PythonPoolExecutor($0, pool, services: services) }
        let runners = TaskRunners(
            threads: ThreadRunner(start),
            processes: embedding == nil ? ProcessRunner(start: start, pool: pool.processes) : nil,
            python: executor.flatMap { executor in endings.map { PythonRunner(executor, $0, start) } }
        )
        let messages = ResultMessages(rpc: rpc, repeater: repeater)
        let deadLetters = DeadLetters(site: site, repeater: repeater)
        let starts = StartCounter(site: site)
        workflow = services.workflow
        postponement = Postponement(site, pool, broker, outbox: outbox, events: events, repeater: repeater)
        leases = TaskLeases(
            site,
            leaseStore,
            runs,
            pool,
            broker,
            outbox: outbox,
            repeater: repeater,
            workflow: workflow
        )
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
            taskRunners: runners,
            observer: embedding
        )

        revocations = Revocations(configuration.worker, results: results, running: runs.running, logger: logger)
        rateLimits = RateLimits(results: results, logger: logger, clock: site.clock)
        let gates = Gates(
            replay: ReplayGate(site),
            attempt: AttemptGate(results: results, logger: logger),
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
                runners: runners,
                settlement: settlement,
                embedding: embedding
            )
        )
    }
}
