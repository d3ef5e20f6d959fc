import CeleryProtocol
import OrderedCollections
import Yams

/// Values that can contain expressions.
extension DefinitionSection {
    func condition(_ key: String) -> Condition? {
        guard let entry = self[key] else { return nil }
        guard let text = entry.node.scalar?.string else {
            report("must be a condition in quotes, as in \"{{ input.amount > 1000 }}\"", key)
            return nil
        }
        do {
            return log.isStrict ? try Condition(text) : try Condition(legacy: text)
        } catch {
            log.add("\(path(of: key)): \(error)", line: entry.line)
            return nil
        }
    }

    /// The template under a key, or nil if the key is missing or its value is invalid.
    func template(_ key: String) -> Template? { self[key].flatMap { parseTemplate($0.node, under: key) } }

    /// A template whose value must have a certain type. It is rejected if it can never have that type.
    ///
    /// - Parameters:
    ///   - key: The key of the template.
    ///   - expectedType: How the problem describes the type.
    ///   - fits: Whether a value has the type.
    func typedTemplate(_ key: String, mustBe expectedType: String, fits: (CeleryValue) -> Bool) -> Template? {
        guard let template = template(key) else { return nil }
        if log.isStrict, let example = Self.exampleValue(of: template), !fits(example) {
            report("must be \(expectedType)", key)
        }
        return template
    }

    /// A value of the type that a template always has, or nil if the type is known only when it is evaluated.
    private static func exampleValue(of template: Template) -> CeleryValue? {
        switch template {
        case .list, .expression(.list): .array([])
        case .map, .expression(.map): .map([:])
        // Any string will do, so this one is also a valid time.
        case .expression(.concatenation): template.fixedValue ?? "2000-01-01"
        default: template.fixedValue
        }
    }

    /// Reads a node as a template, or logs why it is not one.
    ///
    /// - Parameter key: The key that problems report.
    private func parseTemplate(_ node: Node, under key: String) -> Template? {
        do {
            guard log.isStrict else { return try Template(legacy: try CeleryValue(yaml: node)) }
            switch node {
            case .sequence(let nodes):
                let items = nodes.compactMap { parseTemplate($0, under: key) }
                return items.count == nodes.count ? Template(items: items) : nil
            case .mapping(let pairs):
                let keys = pairs.compactMap { mapKey($0.key, under: key) }
                let items = pairs.compactMap { parseTemplate($0.value, under: key) }
                guard keys.count == pairs.count, items.count == pairs.count else { return nil }
                return Template(keys: keys, items: items)
            default: return try Self.scalarTemplate(node)
            }
        } catch {
            log.add("\(path(of: key)): \(error)", line: node.mark?.line ?? line)
            return nil
        }
    }

    private static func scalarTemplate(_ node: Node) throws(TemplateError) -> Template {
        let template = try Template(try DefinitionYAML.value(node))
        let isBlock = node.scalar?.style == .literal || node.scalar?.style == .folded
        guard isBlock, case .expression(.concatenation(let parts)) = template else { return template }
        if parts.count == 2, parts[1] == .constant("\n") {
            throw TemplateError("the block's final line break would turn the value into a string; use >- or |-")
        }
        return template
    }

    /// The key of a map inside the template under `key`. It must not contain a template itself.
    private func mapKey(_ node: Node, under key: String) -> String? {
        guard let name = node.scalar?.string, !name.contains("{{"), !name.contains("{%") else {
            log.add(
                "\(path(of: key)): a key cannot contain a template; build the map in one expression, "
                    + "as in \"{{ {input.name: 1} }}\"",
                line: node.mark?.line
            )
            return nil
        }
        return name
    }
}
