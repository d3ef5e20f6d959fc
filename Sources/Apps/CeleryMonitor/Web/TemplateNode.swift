import Mustache

/// A model as templates read it: its fields by name.
///
/// Mustache would reflect on a whole struct anew for each name in a template, and on those around it where it does not
/// have that name: with a hundred rows of twenty fields that is most of a page's time. Here each struct is reflected on
/// once.
struct TemplateNode: MustacheParent {
    private let fields: [String: Any]

    /// - Parameter model: A struct.
    init(_ model: Any) {
        var fields: [String: Any] = [:]
        for case (let name?, let field) in Mirror(reflecting: model).children { fields[name] = Self.value(field) }
        self.fields = fields
    }

    func child(named name: String) -> Any? { fields[name] }

    /// - Returns: Of a struct a node, of a list a list of what its elements become, else the value itself; nil for an
    ///   optional without value.
    private static func value(_ value: Any) -> Any? {
        switch value {
        case is any LosslessStringConvertible, is any MustacheParent: return value
        case let list as [Any]: return list.compactMap { self.value($0) }
        default: break
        }
        let mirror = Mirror(reflecting: value)
        switch mirror.displayStyle {
        case .optional: return mirror.children.first.flatMap { self.value($0.value) }
        case .struct: return TemplateNode(value)
        default: return value
        }
    }
}
