import CeleryProtocol
import ChardConfig
import ChardSettings
import OrderedCollections

/// Writes the OpenAPI 3.1 documents of the monitor and the gateway (https://spec.openapis.org/oas/v3.1.0).
package struct OpenAPIWriter {
    private var paths: OrderedDictionary<String, CeleryMap> = [:]

    package init() {}

    /// Adds an operation to the document.
    ///
    /// - Parameter fields: The other fields of the operation, such as `parameters` and `responses`.
    package mutating func add(
        _ method: String,
        _ path: String,
        id: String,
        summary: String,
        tag: String,
        _ fields: CeleryMap
    ) {
        let names: CeleryMap = ["operationId": .string(id), "summary": .string(summary), "tags": [.string(tag)]]
        paths[path, default: [:]][method.lowercased()] = .map(names.merging(fields) { _, new in new })
    }

    /// Returns the document with all operations that were added.
    ///
    /// - Parameters:
    ///   - security: The security schemes by name. A request needs one of them.
    ///   - fields: The other fields of the document, such as `servers` and `webhooks`.
    package func document(
        title: String,
        info: CeleryMap = [:],
        security: CeleryMap,
        schemas: CeleryMap? = nil,
        _ fields: CeleryMap
    ) -> CeleryValue {
        let names: CeleryMap = ["title": .string(title), "version": .string(ChardVersion.current)]
        var document: CeleryMap = [
            "openapi": "3.1.0",
            "info": .map(names.merging(info) { _, new in new }),
            "security": .array(security.keys.map { .map([$0: []]) }),
            "paths": .map(paths.mapValues(CeleryValue.map)),
        ]

        var components = CeleryMap()
        components["schemas"] = schemas.map(CeleryValue.map)
        components["securitySchemes"] = .map(security)
        document.merge(fields) { _, new in new }
        document["components"] = .map(components)
        return .map(document)
    }

    /// A parameter object. `location` is where a request has it, such as `path` or `query`.
    package static func parameter(
        _ name: String,
        in location: String,
        isRequired: Bool,
        _ description: String,
        _ schema: CeleryValue
    ) -> CeleryValue {
        [
            "name": .string(name),
            "in": .string(location),
            "required": .bool(isRequired),
            "description": .string(description),
            "schema": schema,
        ]
    }

    /// A request body object for the media type `type`.
    package static func body(_ schema: CeleryValue, as type: String, isRequired: Bool) -> CeleryValue {
        ["required": .bool(isRequired), "content": .map([type: ["schema": schema]])]
    }

    /// A response object for the media type `type`. Without a schema, the response has no content.
    package static func response(_ description: String, _ schema: CeleryValue?, as type: String) -> CeleryValue {
        guard let schema else { return ["description": .string(description)] }
        return ["description": .string(description), "content": .map([type: ["schema": schema]])]
    }
}
