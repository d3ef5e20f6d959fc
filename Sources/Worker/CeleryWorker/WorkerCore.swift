import CeleryProtocol
import ChardServices
import Logging
import Synchronization

/// One running worker: the engine's pipeline, and the parts that have connections.
///
/// The whole is seen by three only: ``Worker``, which begins and ends it, its health, and what operators ask of it
/// (``ControlCommand``).
final class WorkerCore: WorkerComponent {
    let pipeline: Pipeline
    let partitions: PartitionMember?
    /// Nil unless `-B` runs Celery's own beat.
    let celeryBeat: EmbeddedCeleryBeat?
    /// Handles a signal that was sent to the app's main process.
    let onPythonSignal = Mutex<(@Sendable (Int32) -> Void)?>(nil)
    /// Whether a reload has become a restart, and the app has threads that may never end.
    let restartsBesideThreads = Atomic<Bool>(false)
    let control: ControlPlane
    let shutdown = Shutdown()
    let coldShutdown = Shutdown()
    let suspension = Mutex(Suspension())
    let background = BackgroundWork()
    /// Finishes when the worker has become ready.
    let readiness = AsyncStream.makeStream(of: Never.self)

    init(
        celery: Celery,
        configuration: WorkerConfiguration,
        nodename: String,
        logger: Logger,
        controls: WorkerControls = WorkerControls()
    ) throws {
        control = ControlPlane(controls)
        celeryBeat = try EmbeddedCeleryBeat(celery, shutdown: shutdown)
        pipeline = try Pipeline(
            celery: celery,
            configuration: configuration,
            nodename: nodename,
            logger: logger,
            observers: Pipeline.Observers(clock: control.clock, waker: control.waker, roster: control.roster)
        )
        partitions = PartitionMember(pipeline.context, pipeline.pool, pipeline.broker)
        for stage in [shutdown, coldShutdown] { stage.onBegin { [changes] in changes.notify() } }
    }

    var context: WorkerContext { pipeline.context }
    var broker: ConsumerHandle { pipeline.broker }
    var changes: ChangeSignal { broker.changes }
    var pool: WorkerPool { pipeline.pool }
    var intake: Intake { pipeline.intake }
    var runs: Runs { pipeline.runs }
    var outbox: Outbox { pipeline.resources.outbox }
    var records: RunRecords { pipeline.resources.records }
    var settlement: Settlement { pipeline.settlement }
    var revocations: Revocations { pipeline.revocations }
    var overrides: TaskOverrides { pipeline.overrides }
    var rateLimits: RateLimits { pipeline.rateLimits }
    var postponement: Postponement { pipeline.postponement }
    var flow: FlowSupervisor { pipeline.flow }
    var leases: TaskLeases { pipeline.leases }
    var services: TaskServices { pipeline.services }
    var python: PythonHelper? { pipeline.python }
    var log: RunLog { pipeline.log }
    var events: EventSink { pipeline.events }
    var troubles: FailureTracker { pipeline.troubles }
}

extension WorkerCore {
    /// Whom the thread with the connection calls.
    var connectionParts: ConsumerLoop.Parts {
        var setup = ConsumerSetup()
        setup.partitions = partitions?.settings.queues ?? []
        setup.runHolder = records.holder
        setup.isStopping = { [broker] in broker.isDraining.load(ordering: .relaxed) }
        setup.report = { [troubles] attempt, error in troubles.note(attempt, error, isBypassed: true) }
        return ConsumerLoop.Parts(
            site: context,
            broker: broker,
            setup: setup,
            pool: pool,
            worn: DeliveryLimitGuard(context: context, outbox: outbox),
            outbox: outbox,
            records: records,
            intake: intake,
            flow: flow,
            screening: pipeline.screening,
            prefetchWatch: pipeline.prefetchWatch,
            settlement: settlement,
            events: events,
            troubles: troubles
        )
    }
}
