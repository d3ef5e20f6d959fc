import ChardIO
import Mustache

/// Escapes the values of templates. Mustache's own escaper compares `Character`s, so it misses a `<` or a quote that
/// is next to a combining character.
struct TemplateEscaping: MustacheContentType {
    /// The tag that selects this escaper. Every template must begin with it, because a partial does not inherit it.
    static let pragma: String = {
        MustacheContentTypes.register(TemplateEscaping(), named: "ScalarHTML")
        return "{{%CONTENT_TYPE:ScalarHTML}}"
    }()

    func escapeText(_ text: String) -> String { Escape.html(text) }
}
