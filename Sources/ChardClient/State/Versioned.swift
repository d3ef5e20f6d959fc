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
    /// - Throws: `wrongData`.
    package init(decoding document: StateDocument, in storage: any DocumentStorage) throws(StateError) {
        let key = try storage.key(document.name)
        do {
            self.init(value: try CeleryDecoder().decode(Value.self, json: document.data), version: document.version)
        } catch {
            // The decoder's message may quote the data.
            throw .wrongData(key: key, reason: "it is not JSON that decodes as \(Value.self)")
        }
    }
}

extension DocumentStorage {
    /// - Throws: `badValue`.
    package func json(_ value: some Encodable, of name: String) throws(StateError) -> [UInt8] {
        var bytes: [UInt8] = []
        try append(value, of: name, to: &bytes)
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
