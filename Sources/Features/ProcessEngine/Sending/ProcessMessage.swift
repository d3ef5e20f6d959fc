import CeleryProtocol
import CeleryWorker
import ChardStores
import OrderedCollections

/// What a transition sends. It is stored with the transition, and deleted once it has been delivered.
struct ProcessMessage: Sendable {
    /// The queue of requests and reports, and the exchange that it is bound to.
    static let queue = QueueCatalogue.processQueue

    enum Content: Sendable {
        /// `call`: the number under which the task reports its end; nil: it does not report.
        case task(Signature, call: Int?)
        /// Stored in the result backend.
        case end(Result<CeleryValue, ExceptionRecord>)
        /// The ID of a task that should not start.
        case revoke(String)
    }

    /// The key of its process. For an end, the task ID to store it under.
    let process: String
    let content: Content
    /// By position or name, the arguments that are artifacts and so are not stored again.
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
        "exchange": .string(queue), "routing_key": .string(queue), "declare": [], "serializer": "json",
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
