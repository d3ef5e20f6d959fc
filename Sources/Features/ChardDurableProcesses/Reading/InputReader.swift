import CeleryProtocol
import Yams

/// Reads the inputs of a definition: `order_id: int`, `note: string?` or `limit: {type: int, default: 5}`.
enum InputReader {
    static func inputs(_ root: DefinitionSection) -> [ProcessInput] {
        guard let section = root["input"].flatMap({ DefinitionSection($0.node, "input", root.log) }) else { return [] }
        return section.entries.map { input($0, in: section) }
    }

    /// Reads one input. An input with a problem is still returned, so that references to it are not reported too.
    private static func input(_ entry: DefinitionSection.Entry, in section: DefinitionSection) -> ProcessInput {
        if DefinitionSection.hasTemplate(entry.name) {
            section.reject(entry.name, "cannot have a template in its name")
        }

        var typeName = entry.node.scalar?.string ?? ""
        var defaultValue = CeleryValue?.none
        if entry.node.mapping != nil, let details = section.section(entry.name, keys: DefinitionKey.input) {
            typeName = details.text("type") ?? "any"
            if let template = details.template("default") {
                defaultValue = template.fixedValue
                if !template.paths.isEmpty {
                    details.reject(
                        "default",
                        "cannot refer to other values; use '| default(…)' where the input is used"
                    )
                }
            }
        }

        let isOptional = typeName.hasSuffix("?")
        if isOptional { typeName.removeLast() }
        guard let type = ProcessInput.Kind(rawValue: typeName) else {
            let typeNames = ProcessInput.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            section.report("must have one of the types \(typeNames); append ? if it is optional", entry.name)
            return ProcessInput(entry.name, .any)
        }

        if isOptional, defaultValue?.isNull == true, section.log.isStrict { defaultValue = .none }
        if let value = defaultValue, !type.fits(value) {
            section.report("has a default of type \(value.pythonTypeName), but its type is \(typeName)", entry.name)
        }
        return ProcessInput(entry.name, type, isOptional: isOptional, defaultValue: defaultValue)
    }
}
