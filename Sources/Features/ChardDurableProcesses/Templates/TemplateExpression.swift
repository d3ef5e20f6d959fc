import CeleryProtocol

/// An expression in a subset of Jinja's syntax. docs/extras/process-expressions.md describes the language.
package indirect enum TemplateExpression: Sendable, Hashable {
    case constant(CeleryValue)
    case path(TemplatePath)
    case list([Self])
    case map(keys: [Self], values: [Self])
    /// `a[b]`, where that is not simply a longer path.
    case index(Self, Self)
    case arithmetic(Self, Arithmetic, Self)
    /// `a ~ b`, or a string that contains expressions.
    case concatenation([Self])
    /// A chain such as `a < b <= c`, which has one more operand than operators.
    case comparison([Self], [Comparison])
    case not(Self)
    case and(Self, Self)
    case or(Self, Self)
    case choice(Self, if: Self, else: Self)
    case isDefined(Self)
    case isNone(Self)
    /// A filter with its input, and one argument for each of its parameters. An argument that was not given is nil.
    case filter(Self, Filter, [Self?])

    /// All references in the expression, in the order of the source.
    var paths: [TemplatePath] {
        switch self {
        case .path(let path): [path]
        case .isDefined(.path(let path)): [path] + (path.container.map { [$0] } ?? [])
        default: operands.flatMap(\.paths)
        }
    }

    private var operands: [Self] {
        switch self {
        case .constant, .path: []
        case .list(let items), .concatenation(let items), .comparison(let items, _): items
        case .map(let keys, let values): keys + values
        case .not(let operand), .isDefined(let operand), .isNone(let operand): [operand]
        case .index(let container, let key): [container, key]
        case .arithmetic(let left, _, let right), .and(let left, let right), .or(let left, let right): [left, right]
        case .choice(let ifTrue, let condition, let ifFalse): [ifTrue, condition, ifFalse]
        case .filter(let input, _, let arguments): [input] + arguments.compactMap(\.self)
        }
    }

    /// Evaluates an expression without references once, so that its error is reported when it is published.
    func checked() throws(TemplateError) -> Self {
        if paths.isEmpty { _ = try value { _ in .null } }
        return self
    }
}

/// Bounds on the time and memory that an expression can use.
enum ExpressionLimits {
    /// Characters in one `{{…}}` or one condition.
    static let length = 10_000
    /// Values and operators in one `{{…}}` or one condition.
    static let terms = 500
    /// Levels of nested expressions.
    static let depth = 50
    /// Digits in the operands and the result of exact arithmetic.
    static let digits = 100
    /// The size of a string that an expression builds.
    static let bytes = 16 << 20
    /// The size of a list that `+` builds.
    static let items = 100_000

    /// Appends to a string that an expression builds, or throws if it would become too large.
    static func append(_ part: String, to text: inout String) throws(TemplateError) {
        guard text.utf8.count + part.utf8.count <= bytes else {
            throw TemplateError("the string would be larger than \(bytes >> 20) MiB; build it in a task")
        }
        text += part
    }
}
