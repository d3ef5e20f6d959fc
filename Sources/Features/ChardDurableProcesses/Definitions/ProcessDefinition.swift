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
    /// In the order of the file, with those of `finally` last.
    package let steps: [StepDefinition]
    /// What the process returns; nil: null.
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

    /// `order 2.1.0`.
    package var title: String { "\(name) \(version)" }

    /// The names of all tasks that it may send.
    package var tasks: Set<String> {
        var names = Set(steps.compactMap(\.undo?.task))
        for case .task(let task) in steps.map(\.work) { names.insert(task.task) }
        return names
    }

    package subscript(name: String) -> StepDefinition? { place(of: name).map { steps[$0] } }

    /// The step's index in `steps`.
    package func place(of name: String) -> Int? { graph.places[name] }

    /// These steps, and those that come after one of them, directly or not.
    package func following(_ names: Set<String>) -> Set<String> {
        names.union(steps.map(\.name).filter { !graph.ancestors(of: $0).isDisjoint(with: names) })
    }

    /// Validates an input and fills in the defaults.
    package func checked(_ given: CeleryMap) throws(TemplateError) -> CeleryMap {
        var input = CeleryMap()
        for one in inputs {
            let value = given[one.name] ?? .null
            if value.isNull, let standard = one.standard {
                input[one.name] = standard
            } else if value.isNull, !one.isOptional {
                throw TemplateError("\(title) requires the input \(one.name) (type \(one.type.rawValue))")
            } else if !value.isNull, !one.type.fits(value) {
                throw TemplateError(
                    "the input \(one.name) of \(title) must be of type \(one.type.rawValue), not \(value.pythonTypeName)"
                )
            } else if one.type == .number, language != .first, value.isNaN {
                // Every comparison with it is false, so it would slip past a condition such as `amount > 1000`.
                throw TemplateError("the input \(one.name) of \(title) must be a number, not NaN")
            } else {
                input[one.name] = value
            }
        }
        if let unknown = given.keys.first(where: { input[$0] == nil }) {
            let known =
                inputs.isEmpty ? "It takes no input" : "Its inputs are: \(inputs.map(\.name).joined(separator: ", "))"
            throw TemplateError("\(title) has no input \(unknown). \(known)")
        }
        return input
    }
}

/// A value that a process is started with.
package struct ProcessInput: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable, CaseIterable {
        case int, number, string, bool, list, map, any

        func fits(_ value: CeleryValue) -> Bool {
            switch (self, value) {
            case (.int, .int), (.int, .bigInt), (.number, .int), (.number, .bigInt), (.number, .double),
                (.number, .decimal),
                (.bool, .bool), (.list, .array), (.map, .map), (.any, _):
                true
            case (.string, .string), (.string, .datetime), (.string, .date), (.string, .time), (.string, .uuid): true
            default: false
            }
        }
    }

    package var name: String
    package var type: Kind
    /// Whether it may be left out; it is null then.
    package var isOptional = false
    package var standard: CeleryValue?

    package init(_ name: String, _ type: Kind, isOptional: Bool = false, standard: CeleryValue? = nil) {
        self.name = name
        self.type = type
        self.isOptional = isOptional
        self.standard = standard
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
