import CeleryProtocol

/// What somebody wants of a process, or reports to it.
package enum ProcessCommand: Sendable, Hashable {
    /// A call has ended well.
    case succeeded(call: Int, CeleryValue)
    case failed(call: Int, String)
    case signal(String, CeleryValue)
    case approve(step: String, by: String, comment: String?)
    case reject(step: String, by: String, comment: String?)
    /// What was done is undone.
    case cancel(by: String?, reason: String?)
    /// The process that this one is a part of undoes it; `call` is told of the end.
    case undo(call: Int)
    /// A step that failed is tried again, or an undoing at once. A process that has failed begins again: with `step` from there,
    /// otherwise with what did not end or was undone.
    case retry(step: String?, input: CeleryMap?, by: String)
    case skip(step: String, by: String)
    /// Somebody did it by hand.
    case resolve(step: String, CeleryValue, by: String)
    /// Its turn has come.
    case admit
    /// Time has passed.
    case look
}

/// Why a command can't be carried out, in one line.
package struct ProcessRefusal: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}

/// What a transition causes outside the process.
package enum ProcessEffect: Sendable, Hashable {
    case task(TaskOrder)
    /// Another process is started; its id follows from the call.
    case start(call: Int, process: String, VersionRange, input: CeleryMap)
    /// The process that was started by a call.
    case cancel(call: Int)
    case undo(startedBy: Int, call: Int)
    /// The process that this one is a part of learns how it ended.
    case report(ProcessState.Parent, CeleryValue)
    case reportFailure(ProcessState.Parent, String)
    /// Somebody must look.
    case alert(String)
}

/// A task to be sent.
package struct TaskOrder: Sendable, Hashable {
    package var call: Int
    package var job: Job
    package var isUndo = false
    package var task: String
    package var args: [CeleryValue]
    package var kwargs: CeleryMap
    package var queue: String?
    package var priority: Int?
    /// Milliseconds after which nobody waits for it any more.
    package var within: Int?
    /// By place or name, the arguments that are artifacts as a whole.
    package var artifacts: [String: String] = [:]
}
