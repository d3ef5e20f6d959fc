/// Why a template or a condition cannot be parsed or evaluated.
package struct TemplateError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    /// Whether a key or an item is missing. `default` and `is defined` handle only these errors.
    var isUndefined = false

    package init(_ description: String) { self.description = description }

    /// An error for a missing key or item.
    init(undefined description: String) {
        self.description = description
        isUndefined = true
    }
}
