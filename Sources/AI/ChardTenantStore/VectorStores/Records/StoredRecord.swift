import ChardAIClients

/// Identifies a record in its collection.
package struct RecordKey: Sendable, Hashable {
    /// The store's own ID.
    let native: RawJSON
    /// The ID that workers see. It selects the store in a spread collection.
    let id: String

    /// How messages refer to the record.
    var label: String { "record \"\(VectorRules.shortened(id))\"" }

    package static func == (left: Self, right: Self) -> Bool { left.native == right.native }
    package func hash(into hasher: inout Hasher) { hasher.combine(native) }
}

/// Everything that a store holds under one key.
package struct StoredRecord: Sendable {
    private static let maxRequestBytes = 16 << 20

    var key: RecordKey
    var vector: RawJSON
    /// An object with the record's other fields, under the store's own names. Empty fields are left out.
    var fields: RawJSON

    /// Returns the path of the first field that is different in the copy, or nil.
    func difference(in copy: StoredRecord, tolerance: Float, _ precision: RawJSON.Precision = .exact) -> String? {
        if let path = fields.difference(in: copy.fields, precision) { return path.joined(separator: ".") }
        if key != copy.key { return "id" }
        guard let path = vector.difference(in: copy.vector, .float(tolerance: tolerance)) else { return nil }
        return (["vector"] + path).joined(separator: ".")
    }

    /// Splits records into requests that both engines accept.
    static func requests(_ records: [StoredRecord]) -> [[StoredRecord]] {
        var requests: [[StoredRecord]] = []
        var remainingBytes = 0
        for record in records {
            let size = JSONOutput(.array([record.key.native, record.vector, record.fields])).bytes.count
            if size > remainingBytes {
                requests.append([])
                remainingBytes = maxRequestBytes
            }
            requests[requests.count - 1].append(record)
            remainingBytes -= size
        }
        return requests
    }
}
