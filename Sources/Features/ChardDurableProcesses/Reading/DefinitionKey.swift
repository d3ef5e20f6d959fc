/// A key in a definition file. The reader and the JSON Schema use the same lists of them.
struct DefinitionKey: Sendable {
    /// The values that a key accepts, as far as a schema can describe them.
    indirect enum Shape: Sendable {
        case anything
        case flag
        /// A string that matches a regular expression.
        case string(pattern: String? = nil)
        case integer(ClosedRange<Int>)
        case number
        /// One of these strings.
        case word([String])
        case list(of: Shape, atLeast: Int = 0)
        /// A map with keys of the user's choice.
        case map(of: Shape)
        /// A map with these keys.
        case section([DefinitionKey])
        case steps(isFinally: Bool)
        case either([Shape])
    }

    let name: String
    let shape: Shape
    let summary: String
    private(set) var isRequired = false
    /// Whether the key was added in language 2.
    private(set) var isNew = false

    init(_ name: String, _ shape: Shape, _ summary: String) {
        self.name = name
        self.shape = shape
        self.summary = summary
    }

    /// This key, marked as required.
    var required: DefinitionKey {
        var key = self
        key.isRequired = true
        return key
    }

    /// This key, marked as one that language 1 does not have.
    var new: DefinitionKey {
        var key = self
        key.isNew = true
        return key
    }
}

extension DefinitionKey.Shape {
    /// A name, which cannot contain a template.
    static var name: Self { .string(pattern: #"^(?!.*(\{\{|\{%|\$\{)).+$"#) }
    static var names: Self { .either([.name, .list(of: .name)]) }
    static var processName: Self { .string(pattern: "^[A-Za-z0-9_.-]{1,100}$") }
    /// A string that is one `{{…}}`.
    static var expression: Self { .string(pattern: #"^\{\{[\s\S]*\}\}$"#) }
    static var condition: Self { .either([.string(), .flag]) }
    static var anyList: Self { .either([.list(of: .anything), .expression]) }
    static var anyMap: Self { .either([.map(of: .anything), .expression]) }
    static var duration: Self { .either([.string(pattern: "^([0-9.]+|([0-9.]+(w|d|h|ms|m|s) *)+)$"), .number]) }
    static var inputType: Self { .word(ProcessInput.Kind.allCases.flatMap { [$0.rawValue, $0.rawValue + "?"] }) }
}
