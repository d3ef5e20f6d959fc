import CeleryProtocol
import OrderedCollections

/// The definition of a process. A published version never changes.
package struct ProcessDefinition: Sendable, Hashable {
    /// What happens when a step has failed permanently.
    package enum FailurePolicy: String, Sendable, Hashable, CaseIterable {
        /// The finished steps are compensated in reverse order.
        case undo
        /// The process is stuck until an operator decides.
        case wait
    }

    /// The rules by which a definition's text is read. A published text keeps the rules of its time.
    package enum Language: Int, Sendable, Hashable {
        case first = 1
        case second
    }

    package var name: String
    package var version: SemanticVersion
    package var language = Language.second
    package var summary = ""
    package var inputs: [ProcessInput] = []
    /// The steps in the order of the file, with those of `finally` last.
    package let steps: [StepDefinition]
    /// What the process returns. Without a template it returns null.
    package var output: Template?
    package var onFailure = FailurePolicy.undo
    /// How long the whole process may run, in milliseconds.
    package var timeout: Int?
    let graph: StepGraph

    /// `steps` must be linked by `DefinitionCheck.linked`.
    package init(_ name: String, _ version: SemanticVersion, steps: [StepDefinition]) {
        self.name = name
        self.version = version
        self.steps = steps
        graph = StepGraph(steps)
    }

    /// The name and the version, as in `order 2.1.0`.
    package var title: String { "\(name) \(version)" }

    /// The names of all tasks that the process may send, including compensations.
    package var tasks: Set<String> {
        var names = Set(steps.compactMap(\.undo?.task))
        for case .task(let task) in steps.map(\.work) { names.insert(task.task) }
        return names
    }

    package subscript(name: String) -> StepDefinition? { place(of: name).map { steps[$0] } }

    /// The step's index in `steps`.
    package func place(of name: String) -> Int? { graph.indexes[name] }

    /// These steps, and those that come after one of them, directly or not.
    package func following(_ names: Set<String>) -> Set<String> {
        names.union(steps.map(\.name).filter { !graph.ancestors(of: $0).isDisjoint(with: names) })
    }

    /// Validates an input and fills in the defaults.
    package func checked(_ given: CeleryMap) throws(TemplateError) -> CeleryMap {
        var input = CeleryMap()
        for declared in inputs {
            input[declared.name] = try checked(given[declared.name] ?? .null, as: declared)
        }
        if let unknown = given.keys.first(where: { input[$0] == nil }) {
            let hint =
                inputs.isEmpty ? "It takes no input" : "Its inputs are: \(inputs.map(\.name).joined(separator: ", "))"
            throw TemplateError("\(title) has no input \(unknown). \(hint)")
        }
        return input
    }

    /// Validates the value of one input, and replaces null with the input's default.
    private func checked(_ value: CeleryValue, as input: ProcessInput) throws(TemplateError) -> CeleryValue {
        if value.isNull {
            if let defaultValue = input.defaultValue { return defaultValue }
            if input.isOptional { return value }
            throw TemplateError("\(title) requires the input \(input.name) (type \(input.type.rawValue))")
        }
        guard input.type.fits(value) else {
            throw TemplateError(
                "the input \(input.name) of \(title) must be of type \(input.type.rawValue), not \(value.pythonTypeName)"
            )
        }
        // Every comparison with NaN is false, so it would slip past a condition such as `amount > 1000`.
        if input.type == .number, language != .first, value.isNaN {
            throw TemplateError("the input \(input.name) of \(title) must be a number, not NaN")
        }
        return value
    }
}

/// A value that a process is started with.
package struct ProcessInput: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable, CaseIterable {
        case int, number, string, bool, list, map, any

        /// Whether an input of this type accepts the value.
        func fits(_ value: CeleryValue) -> Bool {
            switch (self, value) {
            case (.int, .int), (.int, .bigInt): true
            case (.number, .int), (.number, .bigInt), (.number, .double), (.number, .decimal): true
            case (.bool, .bool), (.list, .array), (.map, .map), (.any, _): true
            case (.string, .string), (.string, .datetime), (.string, .date), (.string, .time), (.string, .uuid): true
            default: false
            }
        }
    }

    package var name: String
    package var type: Kind
    /// Whether the input may be omitted, which makes it null.
    package var isOptional = false
    /// The value to use if the input is missing or null.
    package var defaultValue: CeleryValue?

    package init(_ name: String, _ type: Kind, isOptional: Bool = false, defaultValue: CeleryValue? = nil) {
        self.name = name
        self.type = type
        self.isOptional = isOptional
        self.defaultValue = defaultValue
    }
}

extension CeleryValue {
    fileprivate var isNaN: Bool {
        switch self {
        case .double(let number): number.isNaN
        case .decimal(let text): text.lowercased().firstRange(of: "nan") != nil
        default: false
        }
    }
}
