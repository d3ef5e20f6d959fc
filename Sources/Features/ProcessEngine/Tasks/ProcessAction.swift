import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import OrderedCollections

/// A request that gets a response, for clients without access to the database. The response is this task's own result.
struct ProcessAction: CeleryTask {
    typealias Output = CeleryValue

    static let name = "chard.process.request"
    static let options = TaskOptions(queue: ProcessMessage.queue, ignoreResult: false)

    /// What a client can ask for.
    private enum Kind: String {
        case start, signal, approve, reject, cancel, state
    }

    /// The raw value of a `Kind`. It decides which other fields apply.
    var action: String
    /// The process ID.
    var process: String
    var name: String?
    var input: CeleryValue?
    var version: String?
    var project: String?
    var signal: CeleryValue?
    var value: CeleryValue?
    var signalID: String?
    var step: String?
    var by: String?
    var comment: String?
    var reason: String?

    private enum CodingKeys: String, CodingKey {
        case action, process, name, input, version, project, signal, value
        case signalID = "signal_id"
        case step, by, comment, reason
    }

    func run(_ engine: ProcessEngine, _ context: TaskContext) async throws -> CeleryValue {
        do {
            try ProcessID.check(process)
            if Kind(rawValue: action) == .state { return try await state(engine) }

            let origin = ProcessRequest.Origin(task: context.id, expires: context.message.expires)
            let request = ProcessRequest(
                process,
                try operation(task: context.id),
                origin: origin,
                waitsForDatabase: true
            )
            guard let response = try await engine.submit(request) else { throw ProcessMissing(id: process) }
            return .map(response.fields)
        } catch {
            throw ExceptionRecord(rejection: error) ?? error
        }
    }

    /// The engine's operation for the action. `task` is this task's ID, which is the default ID of a signal.
    func operation(task: String) throws -> ProcessRequest.Operation {
        switch Kind(rawValue: action) {
        case .start:
            return .start(try start(task: task))
        case .signal:
            return .command(.signal(try required(name, field: "name"), value ?? .null, id: signalID ?? task))
        case .approve:
            let (step, user) = try decisionFields()
            return .command(.approve(step: step, by: user, comment: comment))
        case .reject:
            let (step, user) = try decisionFields()
            return .command(.reject(step: step, by: user, comment: comment))
        case .cancel:
            return .command(.cancel(by: by ?? "a client", reason: reason))
        // `state` changes nothing, so `run` replies to it without an operation.
        case .state, nil:
            throw ProcessRefusal("unknown action \"\(action)\"; use start, signal, approve, reject, cancel or state")
        }
    }

    /// The fields that `approve` and `reject` require.
    private func decisionFields() throws -> (step: String, user: String) {
        (step: try required(step, field: "step"), user: try required(by, field: "by"))
    }

    private func start(task: String) throws -> ProcessStart {
        if let input, !input.isNull, input.mapValue == nil {
            throw ProcessRefusal("the input of a process must be a dict, not \(input.pythonTypeName)")
        }
        var start = try ProcessStart(required(name, field: "name"), version: version, input: input, project: project)
        start.replies = true
        if let signal, !signal.isNull {
            let name = try required(signal["name"]?.stringValue, field: "signal.name")
            start.signal = (name, signal["value"] ?? .null, try id(of: signal) ?? signalID ?? task)
        }
        return start
    }

    /// The ID that a start gives its signal. An ID of another type is rejected, because without it a repeated signal
    /// would count twice.
    private func id(of signal: CeleryValue) throws -> String? {
        guard let id = signal["id"], !id.isNull else { return nil }
        guard let text = id.stringValue ?? AgentID.text(id) else {
            throw ProcessRefusal("signal.id must be a string, an integer or a UUID, not \(id.pythonTypeName)")
        }
        return text
    }

    private func required(_ text: String?, field: String) throws -> String {
        guard let text, !text.isEmpty else { throw ProcessRefusal("the action \(action) requires \(field)") }
        return text
    }

    /// The response to the action `state`.
    private func state(_ engine: ProcessEngine) async throws -> CeleryValue {
        try await engine.prepare()
        guard let details = try await engine.process(process) else { throw ProcessMissing(id: process) }
        let summary = details.summary
        let state = details.state
        var fields = ProcessResponse(
            id: summary.displayID,
            name: summary.name,
            version: summary.version,
            project: summary.project,
            status: state.status,
            reason: state.reason,
            errorType: state.errorType?.name
        ).fields

        var steps = CeleryMap()
        for name in details.definition.steps.map(\.name) {
            let step = state.steps[name] ?? StepState()
            steps[name] = [
                "status": .string(step.job.status.rawValue),
                "result": step.result,
                "error": .text(step.job.error),
            ]
        }
        fields["input"] = .map(state.input)
        fields["output"] = state.output
        fields["steps"] = .map(steps)
        return .map(fields)
    }
}

extension ProcessResponse {
    fileprivate var fields: CeleryMap {
        [
            "id": .string(id),
            "name": .string(name),
            "version": .string(version),
            "project": .text(project),
            "status": .string(status.rawValue),
            "reason": .text(reason),
            "error_type": .text(errorType),
        ]
    }
}

extension CeleryValue {
    fileprivate static func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
}
