import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// The JSON object that is posted to a process endpoint. Unknown fields are rejected, and null means absent.
struct ProcessBody {
    private let map: CeleryMap
    /// What precedes a field's name in an error: for a nested object, its name and a dot.
    private let prefix: String

    /// Parses the body of a request.
    ///
    /// - Parameter fields: The JSON Schema of each field.
    init(_ request: APIRequest, _ fields: CeleryMap) throws(APIError) {
        guard request.arguments.isEmpty else {
            throw .badRequest("send the fields as a JSON object in the body, not as a form or a query")
        }
        guard let map = request.body.isEmpty ? [:] : (try? JSONParser.parse(request.body))?.mapValue else {
            throw .badRequest("the body must be a JSON object")
        }
        try self.init(map, fields, prefix: "")
    }

    init(_ map: CeleryMap, _ fields: CeleryMap, prefix: String) throws(APIError) {
        if let key = map.keys.first(where: { fields[$0] == nil }) {
            let allowed = fields.keys.joined(separator: ", ")
            throw .badRequest("unknown field \(prefix)\(Format.short(key, 60)); use \(allowed)")
        }
        self.map = map
        self.prefix = prefix
    }

    /// The JSON Schema of a body with these fields.
    static func schema(_ fields: CeleryMap, required: [String]) -> CeleryValue {
        [
            "type": "object",
            "required": .array(required.map(CeleryValue.string)),
            "properties": .map(fields),
            "additionalProperties": false,
        ]
    }

    /// The field `value`, which can be any JSON value.
    var value: CeleryValue { map["value"] ?? .null }

    func text(_ key: String) throws(APIError) -> String? {
        guard let value = map[key], !value.isNull else { return nil }
        guard let text = value.stringValue, text.utf8.count <= 10_000, !text.utf8.contains(0) else {
            throw .badRequest("\(prefix)\(key) must be a string of at most 10,000 bytes, without NUL characters")
        }
        return text
    }

    func required(_ key: String) throws(APIError) -> String {
        guard let text = try text(key), !text.isEmpty else { throw .badRequest("\(prefix)\(key) is required") }
        return text
    }

    func map(_ key: String) throws(APIError) -> CeleryMap? {
        guard let value = map[key], !value.isNull else { return nil }
        guard let map = value.mapValue else { throw .badRequest("\(prefix)\(key) must be an object") }
        return map
    }

    /// The field `id`, which must fit into a task ID.
    func id() throws(APIError) -> String? {
        guard let id = try text("id") else { return nil }
        guard (1...255).contains(id.utf8.count) else { throw .badRequest("\(prefix)id must have 1 to 255 bytes") }
        return id
    }
}
