import CeleryProtocol
import CeleryWorker
import ChardStores
import OrderedCollections

/// What a transition sends. It is stored with the transition, and deleted once it has been delivered.
struct ProcessMessage: Sendable {
    /// The queue of requests and reports, and the exchange that it is bound to.
    static let queue = QueueCatalogue.processQueue

    enum Content: Sendable {
        /// A task to send. It reports its end under the number `call`, or not at all if that is nil.
        case task(Signature, call: Int?)
        /// The end of a process, which is stored in the result backend.
        case end(Result<CeleryValue, ExceptionRecord>)
        /// The ID of a task that should not start.
        case revoke(String)
    }

    /// The key of the message's process. For an end, it is the task ID to store the result under.
    let process: String
    let content: Content
    /// The IDs of the arguments that are artifacts, by position or name. Their values are not stored again with the
    /// message.
    let artifacts: [String: String]

    init(_ process: String, _ content: Content, artifacts: [String: String] = [:]) {
        self.process = process
        self.content = content
        self.artifacts = artifacts
    }

    /// Options that make a report independent of the settings of the Python app that sends it (`celery/app/amqp.py`).
    ///
    /// A `queue` would have to be in `task_queues`, and would be declared with the app's arguments. An exchange with a
    /// routing key wins over `task_routes`, and the empty `declare` keeps the app from declaring its default queue.
    private static let reportOptions: CeleryMap = [
        "exchange": .string(queue),
        "routing_key": .string(queue),
        "declare": [],
        "serializer": "json",
        "ignore_result": true,
    ]

    /// The signature as it is sent: with callbacks that report its end, and watched in case it gets lost.
    static func linked(_ signature: Signature, _ process: String, _ call: Int) -> Signature {
        var signature = signature
        let args: [CeleryValue] = [.string(process), .int(call)]
        signature.options["link"] = [Signature(ProcessDone.name, args: args, options: reportOptions).celeryValue]
        signature.options["link_error"] = [
            Signature(ProcessFailed.name, args: args, options: reportOptions).celeryValue
        ]
        var headers = signature.options["headers"]?.mapValue ?? [:]
        headers[Celery.watchedHeader] = Celery.watchedStep
        signature.options["headers"] = .map(headers)
        return signature
    }

    // MARK: Stored form

    var json: CeleryValue {
        // Earlier versions skip a message without "process", and would misread revokes and artifacts.
        if case .revoke(let task) = content { return ["revoker": .string(process), "revoke": .string(task)] }
        var map: CeleryMap = [artifacts.isEmpty ? "process" : "owner": .string(process)]
        if !artifacts.isEmpty {
            map["artifacts"] = .map(CeleryMap(uniqueKeysWithValues: artifacts.map { ($0.key, .string($0.value)) }))
        }
        switch content {
        case .task(let original, let call):
            let signature = artifacts.isEmpty ? original : replacing(original) { _ in .null }
            map["task"] = .string(signature.task)
            map["args"] = .array(signature.args)
            if !signature.kwargs.isEmpty { map["kwargs"] = .map(signature.kwargs) }
            map["options"] = .map(signature.options)
            if let call { map["call"] = .int(call) }
        case .end(.success(let value)): map["result"] = value
        case .end(.failure(let error)): map["error"] = error.value
        case .revoke: break
        }
        return .map(map)
    }

    init?(json: CeleryValue) {
        guard let process = (json["process"] ?? json["owner"] ?? json["revoker"])?.stringValue else { return nil }
        if let task = json["revoke"]?.stringValue {
            self.init(process, .revoke(task))
        } else if let task = json["task"]?.stringValue {
            let options = json["options"]?.mapValue ?? [:]
            let signature = Signature(
                task,
                args: json["args"]?.arrayValue ?? [],
                kwargs: json["kwargs"]?.mapValue ?? [:],
                options: options
            )
            var artifacts: [String: String] = [:]
            for (name, id) in json["artifacts"]?.mapValue ?? [:] {
                artifacts[name] = id.stringValue
            }
            self.init(process, .task(signature, call: json["call"]?.intValue), artifacts: artifacts)
        } else if let error = json["error"].flatMap(ExceptionRecord.init) {
            self.init(process, .end(.failure(error)))
        } else {
            self.init(process, .end(.success(json["result"] ?? .null)))
        }
    }
}
