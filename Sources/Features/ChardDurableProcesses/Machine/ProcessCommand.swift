import CeleryProtocol

/// A request or a report to a process. Reports and signals with an ID may arrive more than once.
package enum ProcessCommand: Sendable, Hashable {
    /// A call has succeeded, possibly long after the process stopped waiting for it.
    case succeeded(call: Int, CeleryValue)
    /// A call has failed. `type` is the exception's class. With `inDoubt`, the call may have taken effect.
    case failed(call: Int, String, type: ErrorType? = nil, inDoubt: Bool = false)
    /// Delivers a signal and its value. Of several signals with the same `id`, only the first counts.
    case signal(String, CeleryValue, id: String? = nil)
    case approve(step: String, by: String, comment: String?)
    case reject(step: String, by: String, comment: String?)
    /// Compensates the finished steps. `by` is nil if the parent process cancels.
    case cancel(by: String?, reason: String?)
    /// The parent process compensates this one. The end is reported to `call`.
    case undo(call: Int)
    /// Retries a failed step, or a compensation at once. A process that has failed starts again with the steps that
    /// are unfinished or were compensated, and with `step` and those after it.
    case retry(step: String?, input: CeleryMap?, by: String)
    /// Continues without the step.
    case skip(step: String, by: String)
    /// Completes a step that an operator has done manually, with this result.
    case resolve(step: String, CeleryValue, by: String)
    /// Compensates the extra success of a step that succeeded twice. `skip` keeps it instead.
    case compensate(step: String, by: String)
    /// Moves the process to another version of its definition.
    case migrate(ProcessDefinition, by: String)
    /// Starts a queued process, because its project's quota has room.
    case admit
    /// Handles the timers that are due.
    case fireTimers
}

/// Why a command was rejected, in one line.
package struct ProcessRefusal: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}

/// What a transition causes outside the process.
package enum ProcessEffect: Sendable, Hashable {
    /// Sends a task.
    case task(StepTask)
    /// The process no longer waits for this task, so it should not start.
    case revoke(call: Int)
    /// Starts a subprocess, whose ID follows from the call. Its depth is this process's plus one.
    case start(call: Int, process: String, VersionRange, input: CeleryMap)
    /// Cancels the subprocess that a call started.
    case cancel(call: Int)
    /// Compensates the subprocess that the call `startedBy` started. Its end is reported to `call`.
    case undo(startedBy: Int, call: Int)
    /// Reports the output to the parent process.
    case report(ProcessState.Parent, CeleryValue)
    case reportFailure(ProcessState.Parent, String, type: ErrorType? = nil)
    /// An operator must act.
    case alert(String)
}

/// A task to be sent.
package struct StepTask: Sendable, Hashable {
    /// The number of this call within its process.
    package var call: Int
    package var job: Job
    package var isUndo = false
    package var task: String
    package var args: [CeleryValue]
    package var kwargs: CeleryMap
    package var queue: String?
    package var priority: Int?
    /// The milliseconds after which the process stops waiting for the task.
    package var within: Int?
    /// The IDs of the artifacts that are whole arguments, by the argument's position or name.
    package var artifacts: [String: String] = [:]
}
