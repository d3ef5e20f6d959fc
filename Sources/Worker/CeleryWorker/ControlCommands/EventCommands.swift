import CeleryProtocol
import OrderedCollections

/// `enable_events`: starts sending task events.
struct EnableEventsCommand: ControlCommand {
    static let names = ["enable_events"]
    static let ignoresUnknownArguments = false

    func run(on core: WorkerCore) -> CeleryValue? {
        guard core.events.enable() else { return .ok("task events already enabled") }
        core.logger.info("Events of group {task} enabled by remote.")
        return .ok("task events enabled")
    }
}

/// `disable_events`: stops sending task events. The events of a worker that was started with `-E` cannot be disabled.
struct DisableEventsCommand: ControlCommand {
    static let names = ["disable_events"]
    static let ignoresUnknownArguments = false

    func run(on core: WorkerCore) -> CeleryValue? {
        guard core.events.disable() else { return .ok("task events already disabled") }
        core.logger.info("Events of group {task} disabled by remote.")
        return .ok("task events disabled")
    }
}

/// `heartbeat`: sends a heartbeat event, usually for a monitor that has just started.
struct HeartbeatCommand: ControlCommand {
    static let names = ["heartbeat"]
    static let ignoresUnknownArguments = false

    func run(on core: WorkerCore) -> CeleryValue? {
        var fields: CeleryMap = ["freq": 5]
        fields.merge(core.appFields) { _, new in new }
        fields.merge(SoftwareInfo.fields) { _, new in new }
        core.control.send(.event("worker-heartbeat", fields))
        return .null
    }
}
