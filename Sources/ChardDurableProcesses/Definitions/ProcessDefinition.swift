import CeleryProtocol
import OrderedCollections

/// What a process consists of. Once it is published, a version never changes.
package struct ProcessDefinition: Sendable, Hashable {
    /// What happens when a step has failed for good.
    package enum FailurePolicy: String, Sendable, Hashable, CaseIterable {
        /// What was done is undone, in reverse order.
        case undo
        /// All stays as it is until somebody decides.
        case wait
    }

    package var name: String
    package var version: SemanticVersion
    package var summary = ""
    package var inputs: [ProcessInput] = []
    /// In the order of the file.
    package let steps: [StepDefinition]
    /// What the process returns; nil: null.
    package var output: Template?
    package var onFailure = FailurePolicy.undo
    private let places: [String: Int]

    package init(_ name: String, _ version: SemanticVersion, steps: [StepDefinition]) {
        (self.name, self.version, self.steps) = (name, version, steps)
        places = Dictionary(steps.enumerated().map { ($1.name, $0) }) { first, _ in first }
    }

    /// `order 2.1.0`.
    package var title: String { "\(name) \(version)" }

    /// The names of all tasks that it may send.
    package var tasks: Set<String> {
        Set(
            steps.flatMap { step in
                switch step.work {
                case .task(let task), .map(let task, _, _): [task.task, step.undo?.task].compactMap(\.self)
                default: [step.undo?.task].compactMap(\.self)
                }
            }
        )
    }

    package subscript(name: String) -> StepDefinition? { places[name].map { steps[$0] } }

    /// Where the step stands among `steps`.
    package func place(of name: String) -> Int? { places[name] }

    /// The steps that come after one of these, directly or not, and these.
    package func following(_ names: Set<String>) -> Set<String> {
        var found = names
        var isGrowing = true
        while isGrowing {
            isGrowing = false
            for step in steps where !found.contains(step.name) && step.after.contains(where: found.contains) {
                found.insert(step.name)
                isGrowing = true
            }
        }
        return found
    }

    /// What is wrong with an input, in one line; the defaults are filled in.
    package func checked(_ given: CeleryMap) throws(TemplateError) -> CeleryMap {
        var input = CeleryMap()
        for one in inputs {
            let value = given[one.name] ?? .null
            if value.isNull, let standard = one.standard {
                input[one.name] = standard
            } else if value.isNull, !one.isOptional {
                throw TemplateError("\(title) needs the input \(one.name), of type \(one.type.rawValue)")
            } else if !value.isNull, !one.type.fits(value) {
                throw TemplateError(
                    "the input \(one.name) of \(title) must be of type \(one.type.rawValue), not \(value.pythonTypeName)"
                )
            } else {
                input[one.name] = value
            }
        }
        if let unknown = given.keys.first(where: { input[$0] == nil }) {
            let known = inputs.isEmpty ? "it takes none" : "it takes \(inputs.map(\.name).joined(separator: ", "))"
            throw TemplateError("\(title) has no input \(unknown); \(known)")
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
        (self.name, self.type, self.isOptional, self.standard) = (name, type, isOptional, standard)
    }
}
