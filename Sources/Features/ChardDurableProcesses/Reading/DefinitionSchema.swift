import CeleryProtocol
import OrderedCollections

/// A JSON Schema (draft 7) of definition files, for completion and validation in editors.
///
/// It covers keys and types. Expressions and references between steps are checked only by `DefinitionFile.read`.
package enum DefinitionSchema {
    package static var document: CeleryValue {
        var document: CeleryMap = [
            "$schema": "http://json-schema.org/draft-07/schema#",
            "title": "Chard durable process",
        ]
        document.merge(schema(.section(DefinitionKey.root))) { _, new in new }
        let kinds = StepKind.allCases.map { ($0.rawValue, CeleryValue.map(schema(.section($0.keys)))) }
        document["definitions"] = .map(CeleryMap(uniqueKeysWithValues: kinds))
        return .map(document)
    }

    private static let flagPattern = "^([Tt]rue|TRUE|[Ff]alse|FALSE|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$"

    private static func schema(_ shape: DefinitionKey.Shape) -> CeleryMap {
        switch shape {
        case .anything: [:]
        // Editors read YAML 1.2, in which `yes` and `on` are strings.
        case .flag: ["type": ["boolean", "string"], "pattern": .string(flagPattern)]
        case .number: ["type": "number"]
        case .string(nil): ["type": "string"]
        case .string(let pattern?): ["type": "string", "pattern": .string(pattern)]
        case .integer(let range):
            [
                "type": ["integer", "string"],
                "pattern": "^(0|[1-9][0-9]*)$",
                "minimum": .int(range.lowerBound),
                "maximum": .int(range.upperBound),
            ]
        case .word(let words): ["enum": strings(words)]
        case .list(let item, let minCount): ["type": "array", "items": .map(schema(item)), "minItems": .int(minCount)]
        case .map(let value): ["type": "object", "additionalProperties": .map(schema(value))]
        case .either(let shapes): ["anyOf": .array(shapes.map { .map(schema($0)) })]
        case .section(let keys): section(keys)
        case .steps(let isFinally): steps(isFinally: isFinally)
        }
    }

    /// The schema of a map that has only these keys.
    private static func section(_ keys: [DefinitionKey]) -> CeleryMap {
        var properties = CeleryMap()
        for key in keys {
            let description: CeleryMap = ["description": .string(key.summary)]
            properties[key.name] = .map(description.merging(schema(key.shape)) { _, new in new })
        }
        var section: CeleryMap = ["type": "object", "properties": .map(properties), "additionalProperties": false]
        let required = keys.filter(\.isRequired).map(\.name)
        if !required.isEmpty { section["required"] = strings(required) }
        return section
    }

    /// The schema of `steps` or `finally`.
    private static func steps(isFinally: Bool) -> CeleryMap {
        var step: CeleryMap = ["anyOf": .array(StepKind.allCases.map { ["$ref": .string("#/definitions/\($0)")] })]
        if isFinally {
            step["not"] = ["anyOf": .array(["undo", "catch", "first"].map { ["required": [.string($0)]] })]
        }
        let names: CeleryValue = [
            "pattern": "^[A-Za-z0-9_][A-Za-z0-9_-]{0,99}$",
            "not": ["enum": strings(TemplatePath.roots.union(["loop"]).sorted())],
        ]
        return [
            "type": "object",
            "minProperties": 1,
            "maxProperties": .int(DefinitionFile.maxSteps),
            "propertyNames": names,
            "additionalProperties": .map(step),
        ]
    }

    private static func strings(_ texts: [String]) -> CeleryValue { .array(texts.map(CeleryValue.string)) }
}
