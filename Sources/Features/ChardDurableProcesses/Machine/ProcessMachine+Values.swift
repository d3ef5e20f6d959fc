import CeleryProtocol
import OrderedCollections

/// Evaluates templates in a process.
extension ProcessMachine {
    /// The key of `{{process.idempotency_key}}`.
    static let idempotencyKey = "idempotency_key"

    /// Where a template is evaluated.
    struct Scope {
        /// The job whose template it is, or nil for the output.
        let job: Job?
        /// The value of `{{item}}`.
        let item: CeleryValue?
        /// The value of `{{result}}`, or nil where it is not available.
        let result: CeleryValue?
        /// Values that override the current ones.
        let pins: CeleryMap?

        init(_ job: Job?, item: CeleryValue? = nil, result: CeleryValue? = nil, pins: CeleryMap? = nil) {
            self.job = job
            self.item = item
            self.result = result
            self.pins = pins
        }
    }

    func value(of template: Template, in scope: Scope) throws(TemplateError) -> CeleryValue {
        try template.value { path throws(TemplateError) in try value(of: path, in: scope) }
    }

    func isTrue(_ condition: Condition, in scope: Scope) throws(TemplateError) -> Bool {
        try condition.isTrue { path throws(TemplateError) in try value(of: path, in: scope) }
    }

    /// Resolves a reference.
    func value(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        if let pinned = scope.pins?[path.description] { return pinned }
        if let error = scope.pins?[Self.errorKey(for: path)]?.stringValue { throw TemplateError(undefined: error) }

        switch path.root {
        case "input":
            return try input.value(at: path.keys, of: path)
        case "process" where path.keys == [Self.idempotencyKey]:
            return scope.job.map { .string(idempotencyKey(of: $0)) } ?? .null
        case "process":
            return processValue(path.keys.first)
        case "item":
            return try (scope.item ?? .null).value(at: path.keys, of: path)
        case "index":
            return scope.job?.item.map(CeleryValue.int) ?? .null
        case "result":
            return try (scope.result ?? .null).value(at: path.keys, of: path)
        case "loop" where definition["loop"] == nil:
            // In language 1, `loop` can be the name of a step.
            return try loopValue(of: path, in: scope)
        default:
            return try stepValue(of: path, in: scope)
        }
    }

    /// A key that all attempts at the same effect of a job share.
    private func idempotencyKey(of job: Job) -> String {
        // `firstCall` is 0 if the first attempt is about to begin.
        let firstCall = state[job].firstCall == 0 ? nextCall : state[job].firstCall
        return "\(id):\(job.step):\(firstCall)"
    }

    /// The key under which pins hold the error of a reference that was undefined.
    static func errorKey(for path: TemplatePath) -> String { "missing \(path)" }

    /// Resolves `{{loop.round}}` or `{{loop.previous}}`.
    private func loopValue(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        let lastStep = scope.job.flatMap { definition.graph.loop(around: $0.step) }
        let last = lastStep.flatMap { state.steps[$0] }
        if path.keys.first == "round" { return .int(last?.job.round ?? 1) }
        let previousResult = last?.previous.map(value) ?? .null
        return try previousResult.value(at: path.keys.dropFirst(), of: path)
    }

    /// Resolves a reference to the error, the status or the result of a step.
    private func stepValue(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        let step = state.steps[path.root]
        switch path.keys.first {
        case "error": return step?.job.error.map(CeleryValue.string) ?? .null
        case "error_type":
            // The module is dropped, so that `== 'ValueError'` holds where `catch: {ValueError: …}` would match.
            return step?.job.errorType?.name.split(separator: ".").last.map { .string(String($0)) } ?? .null
        case "status": return .string((step?.job.status ?? .pending).rawValue)
        default:
            // In a compensation, the step's name means the attempt that is compensated.
            let isOwnStep = scope.job?.step == path.root && scope.job?.item == nil
            let ownResult = isOwnStep ? scope.result : nil
            let stepResult = ownResult ?? step.map { result(of: $0) } ?? .null
            return try stepResult.value(at: path.keys.dropFirst(), of: path)
        }
    }

    /// Resolves a key of `{{process}}`.
    private func processValue(_ key: String?) -> CeleryValue {
        switch key {
        case "id": .string(id)
        case "name": .string(definition.name)
        case "version": .string(definition.version.description)
        case "project": project.map(CeleryValue.string) ?? .null
        case "status": .string((state.ending ?? state.status).rawValue)
        case "error": state.cause.map(CeleryValue.string) ?? .null
        default: .null
        }
    }

}
