import CeleryProtocol
import ChardIO
import Logging

/// Creates the engine's components and connects them. ``Intake`` shows how a message passes through them.
package final class Pipeline: EngineComponent {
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

    package let resources: EngineResources
    package let intake: Intake
    package let runs: Runs
    package let settlement: Settlement
    package let revocations: Revocations
    package let overrides = TaskOverrides()
    package let rateLimits: RateLimits
    package let postponement: Postponement
    package let flow: FlowSupervisor
    package let leases: TaskLeases
    package let lostRuns: LostRunSearch
    package let services: TaskServices
    package let screening: Screening
    package let prefetchWatch: PrefetchWatch
    private let alarmWatch: AlarmWatch

    /// - Parameter embedding: The options of an engine that runs in memory, as in tests. Nil in a real worker.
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
        let context = try WorkerContext(
            celery: celery,
            configuration: configuration,
            nodename: nodename,
            logger: logger
        )
        resources = EngineResources(context, observers, embedding: embedding)

        rateLimits = RateLimits(results: celery.store, logger: logger, clock: context.clock)
        let flowParts = FlowComponents(resources, rateLimits)
        runs = Runs(resources, flowParts)
        services = TaskServices(runs, roster: observers.roster)
        leases = TaskLeases(services)
        revocations = Revocations(configuration.worker, results: celery.store, running: runs.running, logger: logger)
        let mover = MessageMover(resources: resources, holdingQueues: flowParts.state.holdingQueues)
        postponement = Postponement(mover, revocations)

        let runners = TaskRunners(services)
        let results = ResultWriter(services, leases)
        settlement = Settlement(services, FollowUps(services, runners, postponement), results)
        let refusals = RefusalHandler(runs: runs, results: results)
        lostRuns = LostRunSearch(LostRunReporter(refusals: refusals, workflow: services.workflow, flow: flowParts))
        let lines = flowParts.lines

        let parts = Intake.Parts(
            pool: resources.pool,
            overrides: overrides,
            flow: flowParts.state,
            broker: resources.broker,
            lines: lines,
            mover: mover,
            leases: leases,
            gates: Gates(services, flowParts, revocations, leases),
            verdicts: VerdictHandler(runs: runs, refusals: refusals, postponement: postponement, lines: lines),
            runs: runs,
            runners: runners,
            settlement: settlement,
            embedding: embedding
        )
        intake = Intake(context, parts)

        flow = FlowSupervisor(runs, flowParts, PartitionHeads(intake: intake))
        screening = Screening(intake: intake, classifier: flowParts.classifier, events: resources.events)
        let driver = SchedulerDriver(intake, screening, Parking(resources, intake))
        resources.pool.runners.connect { driver.perform($0) }
        prefetchWatch = PrefetchWatch(resources.pool, resources.broker, intake)
        alarmWatch = AlarmWatch(postponement)
        flow.followRules()
    }
}
