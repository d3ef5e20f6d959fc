import CeleryProtocol
import OrderedCollections

extension TestRun {
    /// A task that was sent, or a subprocess that was started.
    struct Call {
        /// The name of the task or the subprocess.
        var target: String
        /// The values that an expectation can compare.
        var fields: CeleryMap
        /// The call as the timeline shows it.
        var text: String
    }

}

extension TestRun.Call {
    /// The call that an effect makes, and its number. Returns nil for an effect that calls nothing.
    static func made(by effect: ProcessEffect, at time: Int) -> (number: Int, call: Self)? {
        let at = CeleryValue.string(ProcessText.duration(time))
        switch effect {
        case .task(let task):
            let fields: CeleryMap = [
                "args": .array(task.args),
                "kwargs": .map(task.kwargs),
                "queue": task.queue.map(CeleryValue.string) ?? .null,
                "at": at,
            ]
            return (task.call, Self(target: task.task, fields: fields, args: task.args, kwargs: task.kwargs))
        case .start(let call, let name, _, let input):
            return (call, Self(target: name, fields: ["input": .map(input), "at": at], args: [], kwargs: input))
        default: return nil
        }
    }

    private init(target: String, fields: CeleryMap, args: [CeleryValue], kwargs: CeleryMap) {
        let arguments = args.map(ProcessText.json) + kwargs.map { "\($0.key)=\(ProcessText.json($0.value))" }
        self.init(target: target, fields: fields, text: "\(target)(\(arguments.joined(separator: ", ")))")
    }
}
