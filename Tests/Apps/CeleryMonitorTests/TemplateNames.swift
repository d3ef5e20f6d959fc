import Foundation
@_spi(Reflection) import Swift

@testable import CeleryMonitor

/// Checks a template against the type of its model. Mustache prints nothing for an unknown name, so a renamed field
/// would otherwise go unnoticed. Types need no test data, so sections that are usually empty are checked too.
struct TemplateNames {
    let sources: [String: String]
    private(set) var problems: Set<String> = []
    private(set) var visited: Set<String> = []

    init(_ sources: [String: String]) { self.sources = sources }

    /// - Parameter scopes: The types in which names are looked up, outermost first.
    /// - Returns: The blocks that the template and its partials let a caller fill.
    @discardableResult
    mutating func check(_ template: String, _ scopes: [Any.Type], parents: [String] = []) -> Set<String> {
        guard !parents.contains(template) else { return [] }
        let place = (parents + [template]).map { "\($0).html" }.joined(separator: " > ")
        guard let source = sources[template] else {
            problems.insert("\(place) does not exist")
            return []
        }
        visited.insert(template)
        var stack = [scopes]
        var blocks: Set<String> = []
        var inherited: (name: String, blocks: Set<String>)?
        for part in source.components(separatedBy: "{{").dropFirst() {
            let tag = part.components(separatedBy: "}}")[0]
            let name = tag.drop { "#^/><${&".contains($0) }.trimmingCharacters(in: .whitespaces)
            let scopes = stack[stack.count - 1]
            switch tag.first {
            case "!": continue
            case "/":
                stack.removeLast()
                if name == inherited?.name { inherited = nil }
            case ">": blocks.formUnion(check(name, scopes, parents: parents + [template]))
            case "<":
                inherited = (name, check(name, scopes, parents: parents + [template]))
                stack.append(scopes)
            case "$":
                if let inherited {
                    if !inherited.blocks.contains(name) {
                        problems.insert("\(place): \(inherited.name).html has no block \(name)")
                    }
                } else {
                    blocks.insert(name)
                }
                stack.append(scopes)
            default:
                let type = Self.type(of: name, in: scopes)
                if type == nil { problems.insert("\(place): the model has no stored property \(name)") }
                if tag.first == "^" {
                    stack.append(scopes)
                } else if tag.first == "#" {
                    stack.append(type.map { $0 == Bool.self ? scopes : scopes + [Self.element(of: $0)] } ?? scopes)
                } else if let type, !Self.fields(of: Self.element(of: type)).isEmpty {
                    problems.insert("\(place): \(name) is a struct and cannot be printed")
                }
            }
        }
        return blocks
    }

    private static func type(of name: String, in scopes: [Any.Type]) -> Any.Type? {
        if name == "." { return scopes.last }
        if let open = name.firstIndex(of: "(") {
            let argument = String(name[open...].dropFirst().dropLast())
            // `first()` and `last()` ask about the position in a list.
            guard argument.isEmpty || type(of: argument, in: scopes) != nil else { return nil }
            return name.hasPrefix("count(") || name.hasPrefix("index(") ? Int.self : Bool.self
        }
        let path = name.split(separator: ".").map(String.init)
        guard let first = path.first else { return nil }
        let start = scopes.reversed().lazy.compactMap { fields(of: $0)[first] }.first
        return path.dropFirst().reduce(start) { type, name in type.flatMap { fields(of: $0)[name] } }
    }

    /// The stored properties, without `Optional` around their types.
    private static func fields(of type: Any.Type) -> [String: Any.Type] {
        guard !(type is any LosslessStringConvertible.Type), !(type is any ListType.Type) else { return [:] }
        var fields: [String: Any.Type] = [:]
        _forEachField(of: type) { name, _, type, _ in
            fields[String(cString: name)] = (type as? any OptionalType.Type)?.wrapped ?? type
            return true
        }
        return fields
    }

    private static func element(of type: Any.Type) -> Any.Type { (type as? any ListType.Type)?.element ?? type }
}

private protocol OptionalType { static var wrapped: Any.Type { get } }
private protocol ListType { static var element: Any.Type { get } }

extension Optional: OptionalType { fileprivate static var wrapped: Any.Type { Wrapped.self } }
extension Array: ListType { fileprivate static var element: Any.Type { Element.self } }
