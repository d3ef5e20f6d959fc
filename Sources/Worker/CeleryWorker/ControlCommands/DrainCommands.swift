import CeleryProtocol
import OrderedCollections

/// `drain`: takes no new tasks for a while. The reply says whether the worker is idle, and so can be removed.
struct DrainCommand: ControlCommand {
    static let names = ["drain"]

    /// How long the drain lasts. The default is an hour.
    var seconds: Double?

    func run(on core: WorkerCore) throws -> CeleryValue? {
        let seconds = seconds ?? 3600
        guard (1...30 * 86_400).contains(seconds) else {
            throw ExceptionRecord.valueError("seconds must be from 1 to 2592000 (30 days)")
        }
        core.drain(for: .seconds(seconds))
        let isIdle = core.isSuspendedAndIdle
        return ["ok": .string(isIdle ? "drained" : "draining"), "idle": .bool(isIdle)]
    }
}

/// `undrain`: ends a drain.
struct UndrainCommand: ControlCommand {
    static let names = ["undrain"]

    func run(on core: WorkerCore) -> CeleryValue? {
        core.undrain()
        return .ok("no longer draining")
    }
}
