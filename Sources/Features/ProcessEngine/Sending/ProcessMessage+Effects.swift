import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// The messages that the machine's effects stand for.
extension ProcessMessage {
    /// Headers carry what release a8a5932 does not know, because its workers reject additional arguments.
    static let depthHeader = "x-chard-process-depth"
    static let errorTypeHeader = "x-chard-error-type"
    static let errorBasesHeader = "x-chard-error-bases"

    /// The message for an effect. Returns nil for an effect that sends nothing.
    ///
    /// - Parameter number: The effect's position in its transition, from which the message gets a repeatable ID.
    init?(_ effect: ProcessEffect, number: Int, of process: StoredProcess) {
        let key = process.key
        var id: String { ProcessID.of(task: "\(key).\(process.progress.events).\(number)") }
        func callID(_ call: Int) -> String { ProcessID.of(call: call, by: key) }

        switch effect {
        case .task(let task): self.init(key, task)
        case .revoke(let call): self.init(key, .revoke(callID(call)))
        case .start(let call, let name, let range, let input):
            let project = process.project.map(CeleryValue.string) ?? .null
            let parent: CeleryValue = [.string(key), .int(call)]
            let args: [CeleryValue] = [.string(name), .map(input), .string(range.text), project, parent]
            let headers: CeleryMap = [Self.depthHeader: .int(process.state.depth + 1)]
            self.init(key, control: ProcessBegin.name, args, id: callID(call), headers: headers)
        case .cancel(let call): self.init(key, control: ProcessCancel.name, [.string(callID(call))], id: id)
        case .undo(let startCall, let call):
            self.init(key, control: ProcessUndo.name, [.string(callID(startCall)), .int(call)], id: id)
        case .report(let parent, let value): self = .done(key, parent, value, id: id)
        case .reportFailure(let parent, let text, let type): self = .broken(key, parent, text, type: type, id: id)
        case .alert: return nil
        }
    }

    /// The message that sends a step's task.
    private init(_ process: String, _ step: StepTask) {
        // Failures are read from the result backend, so a step stores its result whatever its task prefers.
        var options: CeleryMap = [
            "task_id": .string(ProcessID.of(call: step.call, by: process)),
            "root_id": .string(process),
            "ignore_result": false,
        ]
        if let queue = step.queue { options["queue"] = .string(queue) }
        if let priority = step.priority { options["priority"] = .int(priority) }
        if let within = step.within { options["expires"] = .double(Double(within) / 1000) }
        self.init(
            process,
            .task(Signature(step.task, args: step.args, kwargs: step.kwargs, options: options), call: step.call),
            artifacts: step.artifacts
        )
    }

    /// A message to another process.
    ///
    /// - Parameter id: The task ID, which must be the same for a repetition.
    private init(_ process: String, control task: String, _ args: [CeleryValue], id: String, headers: CeleryMap = [:]) {
        var options: CeleryMap = ["task_id": .string(id), "queue": .string(Self.queue), "root_id": .string(process)]
        if !headers.isEmpty { options["headers"] = .map(headers) }
        self.init(process, .task(Signature(task, args: args, options: options), call: nil))
    }

    /// The report of a subprocess's success to its parent.
    static func done(_ process: String, _ parent: ProcessState.Parent, _ value: CeleryValue, id: String) -> Self {
        Self(process, control: ProcessDone.name, [value, .string(parent.process), .int(parent.call)], id: id)
    }

    /// The report of a subprocess's failure to its parent.
    static func broken(
        _ process: String,
        _ parent: ProcessState.Parent,
        _ text: String,
        type: ErrorType?,
        id: String
    ) -> Self {
        let args: [CeleryValue] = [.string(parent.process), .int(parent.call), .string(text)]
        var headers: CeleryMap = type.map { [errorTypeHeader: .string($0.name)] } ?? [:]
        headers[errorBasesHeader] = type?.storedBases
        return Self(process, control: ProcessBroken.name, args, id: id, headers: headers)
    }

    /// The report that replaces this message if the broker will never accept it, so that no process waits for it.
    func substitute(_ error: String) -> (process: String, report: ProcessCommand)? {
        guard case .task(let signature, let call) = content else { return nil }
        let args = signature.args
        let text = "it could not be sent: \(error)"

        // A step's task, or the start of a subprocess, fails its step.
        if let call { return (process, .failed(call: call, text)) }
        if signature.task == ProcessBegin.name, let call = args.last?.arrayValue?.last?.intValue {
            return (process, .failed(call: call, text))
        }

        // A subprocess's success is applied to its parent directly.
        guard signature.task == ProcessDone.name, args.count == 3, let parent = args[1].stringValue,
            let call = args[2].intValue
        else { return nil }
        return (parent, .succeeded(call: call, args[0]))
    }
}
