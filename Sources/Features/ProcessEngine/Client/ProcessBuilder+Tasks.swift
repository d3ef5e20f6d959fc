public import CeleryWorker
public import ChardDurableProcesses

extension ProcessBuilder {
    /// Sends a Swift task and waits for it to finish. The result has the task's output type.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - task: The task's type. It is sent to its own queue.
    ///   - args: Its positional arguments.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func task<T: CeleryTask>(
        _ name: String,
        _ task: T.Type,
        _ args: [any ProcessArgument] = [],
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<T.Output> {
        step(name, Self.call(T.name, args.isEmpty ? nil : args, queue: T.options.queue), file, line)
    }
}
