import CeleryProtocol
import OrderedCollections
import Synchronization

/// Handles the calls of the app's main process (`python/chard_worker/_main/worker_state.py` and `stand_ins.py`).
extension WorkerCore {
    /// Handles one call, and returns the value of its reply if it has one.
    func answerPython(_ name: String, _ arguments: CeleryMap) -> CeleryValue? {
        let ids = arguments["ids"]?.arrayValue?.compactMap(\.stringValue) ?? []
        switch name {
        case "signal":
            guard let number = arguments["number"]?.intValue.flatMap(Int32.init(exactly:)) else { break }
            let handler = onPythonSignal.withLock { $0 }
            handler?(number)
        case "command":
            guard let method = arguments["method"]?.stringValue else { break }
            let request = ControlRequest(method, arguments: arguments["arguments"]?.mapValue ?? [:])
            return ControlCommands.run(request, on: self)
        case "active": return .array(runs.running.all.map { infos.forPython($0.message, run: $0) })
        case "waiting": return .array(waitingMessages.reserved.map { infos.forPython($0, run: nil) })
        case "add_tasks": pool.addPythonTasks(arguments["tasks"]?.mapValue ?? [:])
        case "totals": return .map(StatsCommand.totals(self))
        case "is_revoked": return .bool(ids.allSatisfy(revocations.contains))
        case "add_revoked": revocations.merge(arguments["ids"])
        case "discard_revoked": revocations.forget(ids)
        default: break
        }
        return nil
    }
}
