import CeleryWorker
import ChardAIClients
import ChardTenantStore

/// One of the `documents` of a task: a text, or a map with `text`, and `id` and `metadata` if it has them.
struct DocumentArgument {
    /// The largest text, in bytes of UTF-8: what every vector store keeps.
    static let maxBytes = VectorRules.maxDocumentBytes

    let id: String
    let text: String
    let metadata: [String: VectorValue]
    private let source: CeleryValue

    /// - Parameters:
    ///   - index: Where it stands, for the error.
    ///   - write: Identifies the task and its arguments. A document without an ID gets one that starts with this.
    /// - Throws: `ExceptionRecord`: a Python `ValueError` that names the place.
    init(_ value: CeleryValue, at index: Int, write: String) throws {
        func wrong(_ reason: String) -> ExceptionRecord { .valueError("documents[\(index)]: \(reason)") }
        let map: CeleryMap
        switch value {
        case .string(let text): map = ["text": .string(text)]
        case .map(let given): map = given
        default: throw wrong("must be a string, or a map with text, id and metadata, not \(value.pythonTypeName)")
        }
        if let unknown = map.keys.first(where: { !["id", "text", "metadata"].contains($0) }) {
            throw wrong("unknown key \"\(unknown.prefix(60))\"; known: text, id, metadata")
        }
        guard let text = map["text"]?.stringValue, !text.isEmpty else { throw wrong("text must be a non-empty string") }
        guard text.utf8.count <= Self.maxBytes else {
            throw wrong("the text has \(text.utf8.count) bytes, but the limit is \(Self.maxBytes); split it")
        }
        switch map["id"] {
        case nil, .null: id = "\(write)-\(index)"
        case .string(let given) where !given.isEmpty: id = given
        default: throw wrong("id must be a non-empty string")
        }
        self.text = text
        metadata = try Self.metadata(map["metadata"], wrong)
        source = .map(map)
    }

    private static func metadata(
        _ value: CeleryValue?,
        _ wrong: (String) -> ExceptionRecord
    ) throws -> [String: VectorValue] {
        guard let value, !value.isNull else { return [:] }
        guard let map = value.mapValue else { throw wrong("metadata must be a map, not \(value.pythonTypeName)") }
        return try VectorArguments.metadata(map, wrong)
    }

    /// The `data` of its row.
    func row(in collection: String) -> String {
        var map = source.mapValue ?? [:]
        map["id"] = .string(id)
        map["collection"] = .string(collection)
        return String(decoding: JSONWriter.bytes(.map(map)), as: UTF8.self)
    }
}

extension VectorValue {
    /// nil for what is not a single value.
    init?(_ value: CeleryValue) {
        switch value {
        case .string(let text): self = .string(text)
        case .int(let number): self = .int(number)
        case .double(let number): self = .double(number)
        case .bool(let flag): self = .bool(flag)
        default: return nil
        }
    }
}
