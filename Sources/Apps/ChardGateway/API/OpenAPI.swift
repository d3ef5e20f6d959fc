import CeleryWorker

/// Makes the OpenAPI 3.1 document from the table of endpoints.
package struct OpenAPI {
    private var components: [String: CeleryValue] = [:]

    package static func document() -> CeleryValue {
        var api = OpenAPI()
        var paths: OrderedDictionary<String, CeleryMap> = [:]
        for endpoint in Endpoints.all {
            paths[endpoint.path, default: [:]][endpoint.method.rawValue.lowercased()] = api.operation(endpoint)
        }
        var webhooks: CeleryMap = [:]
        for hook in Endpoints.webhooks {
            let post: CeleryValue = [
                "summary": .string(hook.summary),
                "requestBody": ["required": true, "content": api.content(hook.body, "application/json")],
                "responses": ["2XX": ["description": "The receiver has accepted the event."]],
            ]
            webhooks[hook.name] = ["post": post]
        }
        let schemas = CeleryMap(
            uniqueKeysWithValues: api.components.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        )
        let bearer: CeleryValue = ["type": "http", "scheme": "bearer", "description": "An API key or a JWT."]
        return [
            "openapi": "3.1.0",
            "info": ["title": "Chard gateway", "version": .string(ChardVersion.current)],
            "security": [["bearer": []]],
            "paths": .map(paths.mapValues(CeleryValue.map)),
            "webhooks": .map(webhooks),
            "components": ["schemas": .map(schemas), "securitySchemes": ["bearer": bearer]],
        ]
    }

    private mutating func operation(_ endpoint: Endpoint) -> CeleryValue {
        let tag = endpoint.path.split(separator: "/").dropFirst().first ?? ""
        var operation: CeleryMap = [
            "operationId": .string(endpoint.id), "summary": .string(endpoint.summary), "tags": [.string(String(tag))],
        ]
        operation["parameters"] = .array(
            endpoint.parameters.map {
                [
                    "name": .string($0.name), "in": .string($0.place.rawValue), "required": .bool($0.place == .path),
                    "description": .string($0.description), "schema": .map(json($0.schema, isInput: true)),
                ]
            }
        )
        var problems: [Problem.Kind] = [
            .malformed, .unauthenticated, .forbidden, .invalid, .rateLimited, .headersTooLarge, .unavailable,
        ]
        if endpoint.parameters.contains(where: { $0.place == .path }) { problems.append(.notFound) }
        if let body = endpoint.body {
            let content = content(body, "application/json", isInput: true)
            operation["requestBody"] = ["required": .bool(body.violation(in: [:]) != nil), "content": content]
            problems += [.requestTimeout, .tooLarge, .unsupportedMediaType]
        }
        var responses: CeleryMap = [:]
        for response in endpoint.responses {
            var entry: CeleryMap = ["description": .string(response.description)]
            if let schema = response.schema { entry["content"] = content(schema, response.contentType) }
            responses[String(response.status)] = .map(entry)
        }
        let byStatus = Dictionary(grouping: Set(problems + endpoint.problems), by: \.status)
        for (status, kinds) in byStatus.sorted(by: { $0.key < $1.key }) {
            responses[String(status)] = [
                "description": .string(kinds.map { "`\($0.code)`: \($0.title)." }.sorted().joined(separator: " ")),
                "content": content(Problem.schema, "application/problem+json"),
            ]
        }
        operation["responses"] = .map(responses)
        return .map(operation)
    }

    private mutating func content(_ schema: Schema, _ type: String, isInput: Bool = false) -> CeleryValue {
        .map([type: ["schema": .map(json(schema, isInput: isInput))]])
    }

    /// - Parameter isInput: Whether unknown properties are rejected. Responses may gain properties in later versions.
    private mutating func json(_ schema: Schema, isInput: Bool) -> CeleryMap {
        func typed(_ type: String, _ least: String, _ most: String, _ range: ClosedRange<Int>?) -> CeleryMap {
            var map: CeleryMap = ["type": .string(type)]
            if let range { map[least] = .int(range.lowerBound) }
            if let range, range.upperBound < .max { map[most] = .int(range.upperBound) }
            return map
        }
        switch schema {
        case .any: return [:]
        case .boolean: return ["type": "boolean"]
        case .integer(let range): return typed("integer", "minimum", "maximum", range)
        case .number(nil): return ["type": "number"]
        case .number(let range?):
            return ["type": "number", "minimum": .double(range.lowerBound), "maximum": .double(range.upperBound)]
        case .string(let length): return typed("string", "minLength", "maxLength", length)
        case .time: return ["type": "string", "format": "date-time"]
        case .choice(let words): return ["type": "string", "enum": .array(words.map(CeleryValue.string))]
        case .array(let item, let count):
            var map = typed("array", "minItems", "maxItems", count)
            map["items"] = .map(json(item, isInput: isInput))
            return map
        case .map(.any): return ["type": "object", "additionalProperties": true]
        case .map(let value): return ["type": "object", "additionalProperties": .map(json(value, isInput: isInput))]
        case .object(let properties):
            var described: CeleryMap = [:]
            for property in properties {
                let schema = isInput && property.omitsNull ? .nullable(property.schema) : property.schema
                var entry = json(schema, isInput: isInput)
                entry["description"] = .string(property.description)
                described[property.name] = .map(entry)
            }
            let required = properties.filter(\.isRequired).map { CeleryValue.string($0.name) }
            var map: CeleryMap = ["type": "object", "properties": .map(described), "required": .array(required)]
            if isInput { map["additionalProperties"] = false }
            return map
        case .nullable(let schema): return ["anyOf": [.map(json(schema, isInput: isInput)), ["type": "null"]]]
        case .oneOf(let schemas): return ["oneOf": .array(schemas.map { .map(json($0, isInput: isInput)) })]
        case .named(let name, let description, let schema):
            if isInput || components[name] == nil {
                var entry = json(schema, isInput: isInput)
                entry["description"] = .string(description)
                components[name] = .map(entry)
            }
            return ["$ref": .string("#/components/schemas/\(name)")]
        }
    }
}
