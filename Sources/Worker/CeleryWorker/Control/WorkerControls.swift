import CeleryProtocol
import ChardChildProcesses
import ChardServices
import OrderedCollections

/// What the control commands need of the other parts of a worker, each thing in one line.
///
/// A command whose part is nil answers with an error instead of pretending. The parts get the core as an argument, so
/// that nothing here keeps it alive. They are called on the control thread and must not block.
struct WorkerControls: Sendable {
    typealias Action<Input> = @Sendable (_ core: WorkerCore, _ input: Input) throws -> Void
    typealias Reading<Value> = @Sendable (_ core: WorkerCore) -> Value

    // MARK: The pool

    /// How many tasks may run at once in all.
    var poolSize: Reading<Int> = { $0.pool.size }
    var growPool: Action<Int>? = { $0.pool.resize(to: $0.pool.size + $1) }
    var shrinkPool: Action<Int>? = { $0.pool.resize(to: $0.pool.size - $1) }
    /// Starts the pool's processes anew (`pool_restart`).
    var restartPool: Action<Void>? = { core, _ in
        // celery/worker/worker.py, reload
        guard core.configuration.worker.poolRestarts else {
            throw ExceptionRecord.valueError("Pool restarts not enabled")
        }
        core.pool.processes.restart()
        core.pool.python?.restartChildren()
    }
    /// Nil when the pool keeps its size.
    var autoscaler: Reading<AutoscalerState?> = { $0.pool.autoscaler }
    /// Changes the range of a pool that scales itself; a bound that is nil stays.
    var setAutoscale: Action<(maximum: Int?, minimum: Int?)>? = {
        $0.pool.setAutoscale(maximum: $1.maximum, minimum: $1.minimum)
    }
    /// The processes that run tasks, besides this one.
    var childProcesses: Reading<[Int32]> = { $0.pool.processes.snapshot().processes + ($0.pool.python?.processes ?? []) }

    // MARK: Consumers

    /// The queues that are consumed now.
    var consumedQueues: Reading<[QueueSettings]> = { $0.pool.active.map(\.queue) }
    /// Unacknowledged messages of each of them at most; 0 for no limit.
    var prefetchCounts: Reading<[Int]> = { $0.pool.active.map { Int($0.prefetch) } }
    var addConsumer: Action<QueueSettings>? = { $0.addConsumer($1) }
    var cancelConsumer: Action<String>? = { $0.cancelConsumer($1) }

    // MARK: Revocation

    /// The revoked ids, oldest first.
    var revokedIDs: Reading<[String]> = { $0.revocations.snapshot }
    /// Also stores REVOKED for those that nobody has begun, so that who waits for them learns of it.
    var revoke: Action<[String]>? = { core, ids in
        core.revocations.revoke(ids)
        core.markRevokedInPython(ids)
    }
    var revokeStamps: Action<[String: [CeleryValue]]>? = { $0.revocations.revoke(stamps: $1) }
    /// Stops a task that runs (`revoke(terminate=True)`); the signal by its name, e.g. `SIGTERM`.
    var terminate: Action<(run: TaskRun, signal: String)>? = { core, input in
        let signal = SignalName.number(of: input.signal) ?? SignalName.terminate
        core.revocations.endPending(after: input.run)
        core.settlement.end(input.run, .terminated(signal: signal), as: .revoked(reason: "terminated"))
    }

    // MARK: Limits

    /// How often a task may start, after all layers.
    var rateLimit: @Sendable (_ core: WorkerCore, _ task: String) -> RateLimit? = { core, task in
        let settings = core.configuration.catalogue.settings(forTask: task)?.rateLimit
        let configured = settings.map(\.value) ?? core.celery.registry[task]?.options.rateLimit
        return core.rateLimits.rate(of: task, configured: configured)
    }
    /// Changes how often a task may start; nil for no limit. Nobody limits rates while this is nil.
    var setRateLimit: Action<(task: String, limit: RateLimit?)>? = {
        $0.flow.setRateLimit($1.limit, of: $1.task)
    }

    // MARK: The rest

    /// Begins a warm shutdown.
    var shutDown: Action<Void>? = { core, _ in core.shutdown.begin() }
}
