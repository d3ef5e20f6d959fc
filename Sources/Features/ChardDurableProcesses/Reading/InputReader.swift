import CeleryProtocol
import Yams

/// Reads the inputs of a definition: `order_id: int`, `note: string?` or `limit: {type: int, default: 5}`.
enum InputReader {
    static func inputs(_ root: DefinitionSection) -> [ProcessInput] {
        guard let section = root["input"].flatMap({ DefinitionSection($0.node, "input", root.log) }) else { return [] }
        return section.entries.map { input($0, in: section) }
    }

    /// An input with a problem is still returned, so that references to it are not reported too.
    private static func input(_ entry: DefinitionSection.Entry, in section: DefinitionSection) -> ProcessInput {
        if DefinitionSection.hasTemplate(entry.name) {
            section.reject(entry.name, "cannot have a template in its name")
        }
        var text = entry.node.scalar?.string ?? ""
        var standard = CeleryValue?.none
        if entry.node.mapping != nil, let more = section.section(entry.name, keys: DefinitionKey.input) {
            text = more.text("type") ?? "any"
            if let template = more.template("default") {
                standard = template.fixedValue
                if !template.paths.isEmpty {
                    more.reject("default", "cannot refer to other values; use '| default(…)' where the input is used")
                }
            }
        }
        let isOptional = text.hasSuffix("?")
        if isOptional { text.removeLast() }
        guard let type = ProcessInput.Kind(rawValue: text) else {
            let known = ProcessInput.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            section.complain("must have one of the types \(known); append ? if it is optional", entry.name)
            return ProcessInput(entry.name, .any)
        }
        if isOptional, standard?.isNull == true, section.log.isStrict { standard = .none }
        if let value = standard, !type.fits(value) {
            section.complain("has a default of type \(value.pythonTypeName), but its type is \(text)", entry.name)
        }
        return ProcessInput(entry.name, type, isOptional: isOptional, standard: standard)
    }
}
