import CeleryProtocol
import OrderedCollections

/// `pool_grow`: lets more tasks run at once.
struct PoolGrow: ControlCommand {
    static let names = ["pool_grow"]

    /// How many slots to add. The default is one.
    var n: Int?

    func run(on core: WorkerCore) throws -> CeleryValue? {
        guard core.control.actions.autoscaler(core) == nil else {
            return .error("pool_grow is not supported with autoscale. Adjust autoscale range instead.")
        }
        guard let grow = core.control.actions.growPool else { return .unavailable("pool_grow") }
        try grow(core, n ?? 1)
        return .ok("pool will grow")
    }
}

/// `pool_shrink`: lets fewer tasks run at once.
struct PoolShrink: ControlCommand {
    static let names = ["pool_shrink"]

    /// How many slots to remove. The default is one.
    var n: Int?

    func run(on core: WorkerCore) throws -> CeleryValue? {
        guard core.control.actions.autoscaler(core) == nil else {
            return .error("pool_shrink is not supported with autoscale. Adjust autoscale range instead.")
        }
        guard let shrink = core.control.actions.shrinkPool else { return .unavailable("pool_shrink") }
        try shrink(core, n ?? 1)
        return .ok("pool will shrink")
    }
}

/// `pool_restart`: restarts the pool's child processes, if it has any. Python modules are not reloaded.
struct PoolRestart: ControlCommand {
    static let names = ["pool_restart"]

    // Celery's arguments are accepted and ignored.
    var modules: CeleryValue?
    var reload: CeleryValue?
    var reloader: CeleryValue?

    func run(on core: WorkerCore) throws -> CeleryValue? {
        guard let restart = core.control.actions.restartPool else {
            throw ExceptionRecord.valueError("Pool restarts not enabled")
        }
        try restart(core, ())
        return .ok("reload started")
    }
}

/// `autoscale`: changes the range in which the pool scales itself.
struct AutoscaleCommand: ControlCommand {
    static let names = ["autoscale"]
    static let ignoresUnknownArguments = false

    var max: Int?
    var min: Int?

    func run(on core: WorkerCore) throws -> CeleryValue? {
        guard let set = core.control.actions.setAutoscale, core.control.actions.autoscaler(core) != nil else {
            throw ExceptionRecord.valueError("Autoscale not enabled")
        }
        try set(core, (max, min))
        guard let range = core.control.actions.autoscaler(core) else { return .unavailable("autoscale") }
        return .ok("autoscale now max=\(range.maximum) min=\(range.minimum)")
    }
}
