public import CeleryWorker
public import ChardDurableProcesses

extension ProcessBuilder {
    /// Sends a task that is written in Swift, and waits for its end; what it returns has the task's own type.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - task: Its type; it goes to its own queue.
    ///   - args: Its parameters, in order.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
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
