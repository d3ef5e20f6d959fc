import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// The messages that the machine's effects stand for.
extension ProcessMessage {
    /// Headers carry what release a8a5932 does not know, because its workers reject additional arguments.
    static let depthHeader = "x-chard-process-depth"
    static let errorTypeHeader = "x-chard-error-type"
    static let errorBasesHeader = "x-chard-error-bases"

    /// nil for an effect that sends nothing.
    ///
    /// - Parameter number: Its place among the effects of the transition.
    init?(_ effect: ProcessEffect, number: Int, of process: StoredProcess) {
        let key = process.key
        var id: String { ProcessID.of(task: "\(key).\(process.progress.events).\(number)") }
        func called(_ call: Int) -> String { ProcessID.of(call: call, by: key) }
        switch effect {
        case .task(let order): self.init(key, order)
        case .revoke(let call): self.init(key, .revoke(called(call)))
        case .start(let call, let name, let range, let input):
            let project = process.project.map(CeleryValue.string) ?? .null
            let args: [CeleryValue] = [
                .string(name), .map(input), .string(range.text), project, [.string(key), .int(call)],
            ]
            let headers: CeleryMap = [Self.depthHeader: .int(process.state.depth + 1)]
            self.init(key, control: ProcessBegin.name, args, id: called(call), headers: headers)
        case .cancel(let call): self.init(key, control: ProcessCancel.name, [.string(called(call))], id: id)
        case .undo(let begun, let call):
            self.init(key, control: ProcessUndo.name, [.string(called(begun)), .int(call)], id: id)
        case .report(let parent, let value): self = .done(key, parent, value, id: id)
        case .reportFailure(let parent, let text, let type): self = .broken(key, parent, text, type: type, id: id)
        case .alert: return nil
        }
    }

    private init(_ process: String, _ order: StepTask) {
        // Failures are read from the result backend, so a step stores its result whatever its task prefers.
        var options: CeleryMap = [
            "task_id": .string(ProcessID.of(call: order.call, by: process)), "root_id": .string(process),
            "ignore_result": false,
        ]
        if let queue = order.queue { options["queue"] = .string(queue) }
        if let priority = order.priority { options["priority"] = .int(priority) }
        if let within = order.within { options["expires"] = .double(Double(within) / 1000) }
        self.init(
            process,
            .task(Signature(order.task, args: order.args, kwargs: order.kwargs, options: options), call: order.call),
            artifacts: order.artifacts
        )
    }

    /// A message to another process.
    ///
    /// - Parameter id: The same for a repetition.
    private init(_ process: String, control task: String, _ args: [CeleryValue], id: String, headers: CeleryMap = [:]) {
        var options: CeleryMap = ["task_id": .string(id), "queue": .string(Self.queue), "root_id": .string(process)]
        if !headers.isEmpty { options["headers"] = .map(headers) }
        self.init(process, .task(Signature(task, args: args, options: options), call: nil))
    }

    static func done(_ process: String, _ parent: ProcessState.Parent, _ value: CeleryValue, id: String) -> Self {
        Self(process, control: ProcessDone.name, [value, .string(parent.process), .int(parent.call)], id: id)
    }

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
        if let call { return (process, .failed(call: call, text)) }
        if signature.task == ProcessBegin.name, let call = args.last?.arrayValue?.last?.intValue {
            return (process, .failed(call: call, text))
        }
        guard signature.task == ProcessDone.name, args.count == 3, let parent = args[1].stringValue,
            let call = args[2].intValue
        else { return nil }
        return (parent, .succeeded(call: call, args[0]))
    }
}
