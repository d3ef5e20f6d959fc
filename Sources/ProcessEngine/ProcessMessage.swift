import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// Something that a transition causes: a task to be sent, or the end of a process that somebody waits for as for a task's.
struct ProcessMessage: Sendable {
    /// The queue of what processes are told.
    static let queue = "chard.process"

    enum Content: Sendable {
        /// `call`: the task reports its end to it; nil: to nobody.
        case task(Signature, call: Int?)
        case end(Result<CeleryValue, ExceptionRecord>)
    }

    /// Which process it is from.
    let process: String
    let content: Content
    /// By place or name, the arguments that are not stored again, since they are artifacts.
    let artifacts: [String: String]

    init(_ process: String, _ content: Content, artifacts: [String: String] = [:]) {
        (self.process, self.content, self.artifacts) = (process, content, artifacts)
    }

    init(_ process: String, _ order: TaskOrder) {
        var options: CeleryMap = [
            "task_id": .string(ProcessID.of(call: order.call, by: process)), "root_id": .string(process),
        ]
        if let queue = order.queue { options["queue"] = .string(queue) }
        if let priority = order.priority { options["priority"] = .int(priority) }
        // Nobody waits for it any more, and its effect would not be undone.
        if let within = order.within { options["expires"] = .double(Double(within) / 1000) }
        self.init(
            process,
            .task(Signature(order.task, args: order.args, kwargs: order.kwargs, options: options), call: order.call),
            artifacts: order.artifacts
        )
    }

    /// A message to a process's own task.
    ///
    /// - Parameter id: The same for a repetition.
    init(_ process: String, tell task: String, _ args: [CeleryValue], id: String) {
        let options: CeleryMap = ["task_id": .string(id), "queue": .string(Self.queue), "root_id": .string(process)]
        self.init(process, .task(Signature(task, args: args, options: options), call: nil))
    }

    /// The signature as it is sent: with callbacks that report its end.
    static func linked(_ signature: Signature, _ process: String, _ call: Int) -> Signature {
        var signature = signature
        let options: CeleryMap = ["queue": .string(queue)]
        let args: [CeleryValue] = [.string(process), .int(call)]
        signature.options["link"] = [Signature(ProcessDone.name, args: args, options: options).celeryValue]
        signature.options["link_error"] = [Signature(ProcessFailed.name, args: args, options: options).celeryValue]
        return signature
    }

    // MARK: As it is stored

    var json: CeleryValue {
        // Versions that know no artifacts must not send it without them.
        var map: CeleryMap = [artifacts.isEmpty ? "process" : "owner": .string(process)]
        if !artifacts.isEmpty {
            map["artifacts"] = .map(CeleryMap(uniqueKeysWithValues: artifacts.map { ($0, .string($1)) }))
        }
        switch content {
        case .task(let whole, let call):
            let signature = artifacts.isEmpty ? whole : replacing(whole) { _ in .null }
            map["task"] = .string(signature.task)
            map["args"] = .array(signature.args)
            if !signature.kwargs.isEmpty { map["kwargs"] = .map(signature.kwargs) }
            map["options"] = .map(signature.options)
            if let call { map["call"] = .int(call) }
        case .end(.success(let value)): map["result"] = value
        case .end(.failure(let error)): map["error"] = error.value
        }
        return .map(map)
    }

    init?(json: CeleryValue) {
        guard let process = (json["process"] ?? json["owner"])?.stringValue else { return nil }
        if let task = json["task"]?.stringValue {
            let options = json["options"]?.mapValue ?? [:]
            let signature = Signature(
                task,
                args: json["args"]?.arrayValue ?? [],
                kwargs: json["kwargs"]?.mapValue ?? [:],
                options: options
            )
            let artifacts = (json["artifacts"]?.mapValue ?? [:]).compactMap { name, id in
                id.stringValue.map { (name, $0) }
            }
            self.init(
                process,
                .task(signature, call: json["call"]?.intValue),
                artifacts: Dictionary(artifacts) { $1 }
            )
        } else if let error = json["error"].flatMap(ExceptionRecord.init) {
            self.init(process, .end(.failure(error)))
        } else {
            self.init(process, .end(.success(json["result"] ?? .null)))
        }
    }
}
