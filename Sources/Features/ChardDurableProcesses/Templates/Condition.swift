/// The value of `when` or `repeat.until`: `{{ input.amount > 1000 }}`, or `{{input.amount}} > 1000`.
package enum Condition: Sendable, Hashable {
    case expression(TemplateExpression)
    /// A condition in language 1.
    case legacy(LegacyCondition)

    package init(_ text: String) throws(TemplateError) {
        var parser = ExpressionParser(text)
        self = .expression(try parser.condition().checked())
    }

    /// Parses a condition in language 1.
    init(legacy text: String) throws(TemplateError) { self = .legacy(try LegacyCondition(text)) }

    /// All references in the condition.
    package var paths: [TemplatePath] {
        switch self {
        case .expression(let expression): expression.paths
        case .legacy(let condition): condition.paths
        }
    }

    /// Evaluates the condition. As in Python, null, false, zero and empty values are false.
    package func isTrue(_ lookup: Template.Lookup) throws(TemplateError) -> Bool {
        switch self {
        case .expression(let expression): try expression.value(lookup).isTrue
        case .legacy(let condition): try condition.isTrue(lookup)
        }
    }
}
