import CeleryWorker
import ChardWeb

/// Makes the OpenAPI 3.1 document from the table of endpoints.
package struct OpenAPI {
    /// The named schemas that the document has referred to so far.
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
        for event in WebhookEndpoints.events {
            let post: CeleryValue = [
                "summary": .string(event.summary),
                "requestBody": OpenAPIWriter.body(api.value(event.body), as: "application/json", isRequired: true),
                "responses": ["2XX": ["description": "The receiver has accepted the event."]],
            ]
            webhooks[event.name] = ["post": post]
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
        let parameters = endpoint.parameters.map { parameter in
            OpenAPIWriter.parameter(
                parameter.name,
                in: parameter.location.rawValue,
                isRequired: parameter.location == .path,
                parameter.description,
                value(parameter.schema, isInput: true)
            )
        }
        var operation: CeleryMap = ["parameters": .array(parameters)]

        if let body = endpoint.body {
            let schema = value(body, isInput: true)
            let isRequired = body.violation(in: [:]) != nil
            operation["requestBody"] = OpenAPIWriter.body(schema, as: "application/json", isRequired: isRequired)
        }
        operation["responses"] = .map(responses(of: endpoint))
        return operation
    }

    /// All errors that the endpoint can return.
    private static func problems(of endpoint: Endpoint) -> Set<Problem.Kind> {
        var problems: Set<Problem.Kind> = [
            .malformed, .unauthenticated, .forbidden, .invalid, .rateLimited, .headersTooLarge, .unavailable,
        ]
        if endpoint.parameters.contains(where: { $0.location == .path }) { problems.insert(.notFound) }
        if endpoint.body != nil { problems.formUnion([.requestTimeout, .tooLarge, .unsupportedMediaType]) }
        return problems.union(endpoint.problems)
    }

    private mutating func responses(of endpoint: Endpoint) -> CeleryMap {
        var responses: CeleryMap = [:]
        for response in endpoint.responses {
            let schema = response.schema.map { value($0) }
            responses["\(response.status)"] = OpenAPIWriter.response(
                response.description,
                schema,
                as: response.contentType
            )
        }

        let byStatus = Dictionary(grouping: Self.problems(of: endpoint), by: \.status)
        for (status, kinds) in byStatus.sorted(by: { $0.key < $1.key }) {
            let text = kinds.map { "`\($0.code)`: \($0.title)." }.sorted().joined(separator: " ")
            responses["\(status)"] = OpenAPIWriter.response(text, value(Problem.schema), as: "application/problem+json")
        }
        return responses
    }

    private mutating func value(_ schema: Schema, isInput: Bool = false) -> CeleryValue {
        .map(json(schema, isInput: isInput))
    }

    /// Writes a schema as JSON Schema, and adds the named schemas in it to `components`.
    ///
    /// - Parameter isInput: Whether unknown properties are rejected. Responses may gain properties in later versions.
    private mutating func json(_ schema: Schema, isInput: Bool) -> CeleryMap {
        switch schema {
        case .any:
            return [:]
        case .boolean:
            return ["type": "boolean"]
        case .integer(let range):
            return Self.bounded("integer", to: range, minKey: "minimum", maxKey: "maximum")
        case .number(nil):
            return ["type": "number"]
        case .number(let range?):
            return ["type": "number", "minimum": .double(range.lowerBound), "maximum": .double(range.upperBound)]
        case .string(let length):
            return Self.bounded("string", to: length, minKey: "minLength", maxKey: "maxLength")
        case .time:
            return ["type": "string", "format": "date-time"]
        case .choice(let words):
            return ["type": "string", "enum": .array(words.map(CeleryValue.string))]
        case .array(let item, let count):
            var map = Self.bounded("array", to: count, minKey: "minItems", maxKey: "maxItems")
            map["items"] = value(item, isInput: isInput)
            return map
        case .map(.any):
            return ["type": "object", "additionalProperties": true]
        case .map(let item):
            return ["type": "object", "additionalProperties": value(item, isInput: isInput)]
        case .object(let properties):
            return object(properties, isInput: isInput)
        case .nullable(let schema):
            return ["anyOf": [value(schema, isInput: isInput), ["type": "null"]]]
        case .oneOf(let schemas):
            return ["oneOf": .array(schemas.map { value($0, isInput: isInput) })]
        case .named(let name, let description, let schema):
            if isInput || components[name] == nil {
                var entry = json(schema, isInput: isInput)
                entry["description"] = .string(description)
                components[name] = .map(entry)
            }
            return ["$ref": .string("#/components/schemas/\(name)")]
        }
    }

    private mutating func object(_ properties: [Schema.Property], isInput: Bool) -> CeleryMap {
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
    }

    private static func bounded(
        _ type: String,
        to range: ClosedRange<Int>?,
        minKey: String,
        maxKey: String
    ) -> CeleryMap {
        var map: CeleryMap = ["type": .string(type)]
        guard let range else { return map }
        map[minKey] = .int(range.lowerBound)
        if range.upperBound < .max { map[maxKey] = .int(range.upperBound) }
        return map
    }
}
