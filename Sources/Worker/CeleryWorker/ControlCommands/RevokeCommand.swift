import CeleryProtocol
import ChardChildProcesses
import Logging
import OrderedCollections

/// `revoke`: workers will not run the tasks; with `terminate` also stops those that run.
struct RevokeCommand: ControlCommand {
    static let names = ["revoke"]

    /// One id or a list.
    var taskID: CeleryValue
    var terminate: CeleryValue?
    var signal: CeleryValue?

    private enum CodingKeys: String, CodingKey {
        case taskID = "task_id"
        case terminate, signal
    }

    func run(on core: WorkerCore) throws -> CeleryValue? {
        guard let revoke = core.control.actions.revoke else { return .unavailable("revoke") }
        let elements = taskID.asList.unique
        let ids = elements.compactMap(AgentID.text)
        // Before anything happens: a wrong name must not leave half of it done.
        let signal = terminate?.isTrue == true ? try SignalName.normalized(signal) : nil
        try revoke(core, ids)
        guard let signal else {
            core.logger.info("Tasks flagged as revoked: \(ids.joined(separator: ", "))")
            return .ok("tasks \(PythonSet.repr(elements)) flagged as revoked")
        }
        let known = try core.terminate(ids, signal)
        return .ok(known.isEmpty ? "terminate: tasks unknown" : "terminate: \(known.joined(separator: ", "))")
    }
}

extension WorkerCore {
    /// Stops those that run; those that are here and have not begun are revoked and so will not.
    ///
    /// - Returns: The ids of both.
    fileprivate func terminate(_ ids: [String], _ signal: String) throws -> [String] {
        let wanted = Set(ids)
        let runs = self.runs.running.all.filter { run in
            wanted.contains(run.message.id) || run.message.gatewayTaskID.map(wanted.contains) == true
        }
        for run in runs {
            logger.info("Terminating \(run.message.id) (\(signal))")
            try control.actions.terminate?(self, (run, signal))
        }
        let messages = waitingMessages
        let waiting = (messages.reserved + messages.early).map(\.id) + postponement.scheduled.map(\.id)
            + flow.parked.all.map(\.id)
        return (runs.map(\.message.id) + waiting.filter(wanted.contains)).unique
    }
}

/// `terminate`: `revoke` with `terminate`, and the signal first.
struct TerminateCommand: ControlCommand {
    static let names = ["terminate"]

    var signal: CeleryValue
    var taskID: CeleryValue

    private enum CodingKeys: String, CodingKey {
        case signal
        case taskID = "task_id"
    }

    func run(on core: WorkerCore) throws -> CeleryValue? {
        try RevokeCommand(taskID: taskID, terminate: true, signal: signal).run(on: core)
    }
}
