import CeleryProtocol
import ChardState

/// A stored value and its version.
public struct Versioned<Value> {
    public var value: Value
    /// Increases with each write. A value that is deleted and created again does not reuse a version.
    public var version: Int

    package init(value: Value, version: Int) {
        self.value = value
        self.version = version
    }
}

extension Versioned: Sendable where Value: Sendable {}
extension Versioned: Equatable where Value: Equatable {}

extension Versioned where Value: Decodable {
    /// Decodes a stored document.
    ///
    /// - Throws: `wrongType`, or `wrongData` if the document is not JSON.
    package init(decoding document: StateDocument, in storage: any DocumentStorage) throws(StateError) {
        if Value.self == StoredJSON.self, let text = StoredJSON(document.data) as? Value {
            self.init(value: text, version: document.version)
            return
        }
        let key = try storage.key(document.name)
        do {
            self.init(value: try CeleryDecoder().decode(Value.self, json: document.data), version: document.version)
        } catch {
            // The decoder's error is not passed on, because it may quote the data.
            if (try? JSONParser.parse(document.data)) == nil {
                throw .wrongData(key: key, reason: "it is not valid JSON")
            }
            throw .wrongType(key: key, type: "\(Value.self)")
        }
    }
}

extension DocumentStorage {
    /// Encodes the value of the document `name`.
    ///
    /// - Throws: `badValue` if the value cannot be stored as JSON.
    package func json(_ value: some Encodable, of name: String) throws(StateError) -> [UInt8] {
        if type(of: value) == StoredJSON.self, let text = value as? StoredJSON { return text.bytes }
        var bytes: [UInt8] = []
        try append(value, of: name, to: &bytes)
        if let reason = StoredJSON(bytes).problem(encoding: value) {
            throw .badValue(key: try key(name), reason: reason)
        }
        return bytes
    }

    func append(_ value: some Encodable, of name: String, to bytes: inout [UInt8]) throws(StateError) {
        do {
            try CeleryEncoder().write(value, into: &bytes)
        } catch {
            throw .badValue(key: try key(name), reason: "the value cannot be encoded as JSON: \(error)")
        }
    }
}
