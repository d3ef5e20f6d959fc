import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// The tasks that have started a process, and wait for its end.
extension ProcessTransition {
    /// Notifies the tasks that wait for the end. Every end updates the stored result, also after an operator's retry,
    /// but a canvas continues only once.
    ///
    /// - Parameter newCallers: The callers that this transaction adds.
    func notifyCallers(_ newCallers: [ProcessCaller], in outcome: inout BatchOutcome) {
        if machine.hasEnded, process.replies { outcome.messages.append(ProcessMessage(process.displayID, .end(end))) }
        guard mayNotifyStoredCallers || !newCallers.isEmpty else { return }

        var callers = storedCallers(adding: newCallers)
        for (index, caller) in callers.enumerated() where needsNotification(caller) {
            if let message = notification(for: caller) { outcome.messages.append(message) }
            callers[index].canvas = nil
            callers[index].isNotified = true
        }
        outcome.changes.setCallers(callers, of: process)
    }

    /// Whether the process has stored callers, and this transition has ended it or changed it after its end.
    private var mayNotifyStoredCallers: Bool {
        guard process.callers != nil, !machine.events.isEmpty else { return false }
        return machine.state.status.isOver || machine.hasEnded
    }

    /// A new end goes to every caller, and an earlier end only to those that have not had it.
    private func needsNotification(_ caller: ProcessCaller) -> Bool {
        machine.hasEnded || (machine.state.status.isOver && !caller.isNotified)
    }

    /// The message that continues a caller's canvas or stores its result, or nil if it needs neither.
    private func notification(for caller: ProcessCaller) -> ProcessMessage? {
        if let signature = caller.continuation(end, storesResult: caller.storesResult) {
            return ProcessMessage(process.key, .task(signature, call: nil))
        }
        return caller.storesResult ? ProcessMessage(caller.id, .end(end)) : nil
    }

    /// The stored callers, and the new ones that are not among them.
    private func storedCallers(adding newCallers: [ProcessCaller]) -> [ProcessCaller] {
        let stored = process.callers.flatMap { try? StoredJSON.parse($0).arrayValue } ?? []
        var callers = stored.map(ProcessCaller.init(json:))
        for caller in newCallers {
            if let index = callers.firstIndex(where: caller.isSame) {
                // A repeated start is notified again, because the stored result may have expired since.
                if caller.canvas == nil { callers[index].isNotified = false }
            } else {
                callers.append(caller)
            }
        }
        return callers
    }

    /// The result of the task that started the process.
    private var end: Result<CeleryValue, ExceptionRecord> {
        let state = machine.state
        if state.status == .completed, !state.completedWithoutOutput { return .success(machine.output) }
        let reason = CeleryValue.string(state.reason ?? state.status.rawValue)
        return .failure(ExceptionRecord(module: "chard", type: "ProcessFailed", message: [reason]))
    }
}
