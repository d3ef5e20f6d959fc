import OrderedCollections

/// A task or subprocess whose report a process is waiting for.
package struct AwaitedCall: Sendable, Hashable {
    package enum Target: Sendable, Hashable {
        /// `queue` is nil if the routes choose it.
        case task(String, queue: String?)
        case subprocess(startedBy: Int)
    }

    package let call: Int
    package let target: Target
    /// The start of the job's first attempt, in milliseconds since 1970.
    package let began: Int
}

extension ProcessState {
    package func awaitedCalls(_ definition: ProcessDefinition) -> [AwaitedCall] {
        (steps.keys.flatMap(jobs(of:)) + formers.current).compactMap { job -> AwaitedCall? in
            let known = self[job]
            guard let call = known.awaitedCall, let step = definition[job.step], step.isCall,
                step.each == nil || job.item != nil
            else { return nil }
            var own: TaskDefinition?
            if case .task(let task) = step.work { own = task }
            let task = known.status == .running ? own : known.isHalfUndone ? nil : step.undo
            let target: AwaitedCall.Target =
                task.map { .task($0.task, queue: $0.queue ?? own?.queue) } ?? .subprocess(startedBy: known.call)
            return AwaitedCall(call: call, target: target, began: known.began ?? started)
        }
    }
}
