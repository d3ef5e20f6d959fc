import OrderedCollections

/// A task or subprocess whose report a process is waiting for.
package struct AwaitedCall: Sendable, Hashable {
    package enum Target: Sendable, Hashable {
        /// A task. Its `queue` is nil if the routes choose it.
        case task(String, queue: String?)
        /// The subprocess that this call has started. The process awaits its end or its compensation.
        case subprocess(startedBy: Int)
    }

    package let call: Int
    package let target: Target
    /// The start of the job's first attempt, in milliseconds since 1970.
    package let began: Int
}

extension ProcessState {
    /// The calls of all steps, items and former jobs whose reports the process is waiting for.
    package func awaitedCalls(_ definition: ProcessDefinition) -> [AwaitedCall] {
        let allJobs = steps.keys.flatMap(jobs(of:)) + formerJobs.activeKeys
        return allJobs.compactMap { job -> AwaitedCall? in
            let jobState = self[job]
            guard let call = jobState.awaitedCall, let step = definition[job.step], step.isCall else { return nil }
            // In a step with `each`, only the items make calls.
            guard step.each == nil || job.item != nil else { return nil }
            return AwaitedCall(call: call, target: step.awaitedTarget(of: jobState), began: jobState.began ?? started)
        }
    }
}

extension StepDefinition {
    /// What a job of this step waits for while it runs or is being compensated.
    fileprivate func awaitedTarget(of job: JobState) -> AwaitedCall.Target {
        var ownTask: TaskDefinition?
        if case .task(let task) = work { ownTask = task }

        let awaitedTask: TaskDefinition? =
            if job.status == .running {
                ownTask
            } else if job.isHalfUndone {
                nil
            } else {
                undo
            }
        guard let awaitedTask else { return .subprocess(startedBy: job.call) }
        return .task(awaitedTask.task, queue: awaitedTask.queue ?? ownTask?.queue)
    }
}
