import CeleryWorker
import ChardWeb

/// Makes the OpenAPI 3.1 document from the table of endpoints.
package struct OpenAPI {
    private var components = CeleryMap()

    package static func document() -> CeleryValue {
        var api = OpenAPI()
        var writer = OpenAPIWriter()
        for endpoint in Endpoints.all {
            let tag = String(endpoint.path.split(separator: "/").dropFirst().first ?? "")
            let method = endpoint.method.rawValue
            let fields = api.operation(endpoint)
            writer.add(method, endpoint.path, id: endpoint.id, summary: endpoint.summary, tag: tag, fields)
        }
        var webhooks: CeleryMap = [:]
        for hook in Endpoints.webhooks {
            let post: CeleryValue = [
                "summary": .string(hook.summary),
                "requestBody": OpenAPIWriter.body(api.value(hook.body), as: "application/json", isRequired: true),
                "responses": ["2XX": ["description": "The receiver has accepted the event."]],
            ]
            webhooks[hook.name] = ["post": post]
        }
        api.components.sort()
        return writer.document(
            title: "Chard gateway",
            security: ["bearer": ["type": "http", "scheme": "bearer", "description": "An API key or a JWT."]],
            schemas: api.components,
            ["webhooks": .map(webhooks)]
        )
    }

    private mutating func operation(_ endpoint: Endpoint) -> CeleryMap {
        let parameters = endpoint.parameters.map {
            let place = $0.place
            let schema = value($0.schema, isInput: true)
            return OpenAPIWriter.parameter(
                $0.name,
                in: place.rawValue,
                isRequired: place == .path,
                $0.description,
                schema
            )
        }
        var operation: CeleryMap = ["parameters": .array(parameters)]
        var problems: [Problem.Kind] = [
            .malformed, .unauthenticated, .forbidden, .invalid, .rateLimited, .headersTooLarge, .unavailable,
        ]
        if endpoint.parameters.contains(where: { $0.place == .path }) { problems.append(.notFound) }
        if let body = endpoint.body {
            let schema = value(body, isInput: true)
            let isRequired = body.violation(in: [:]) != nil
            operation["requestBody"] = OpenAPIWriter.body(schema, as: "application/json", isRequired: isRequired)
            problems += [.requestTimeout, .tooLarge, .unsupportedMediaType]
        }
        var responses: CeleryMap = [:]
        for response in endpoint.responses {
            let schema = response.schema.map { value($0) }
            responses["\(response.status)"] = OpenAPIWriter.response(
                response.description,
                schema,
                as: response.contentType
            )
        }
        let byStatus = Dictionary(grouping: Set(problems + endpoint.problems), by: \.status)
        for (status, kinds) in byStatus.sorted(by: { $0.key < $1.key }) {
            let text = kinds.map { "`\($0.code)`: \($0.title)." }.sorted().joined(separator: " ")
            responses["\(status)"] = OpenAPIWriter.response(text, value(Problem.schema), as: "application/problem+json")
        }
        operation["responses"] = .map(responses)
        return operation
    }

    private mutating func value(_ schema: Schema, isInput: Bool = false) -> CeleryValue {
        .map(json(schema, isInput: isInput))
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
