import CeleryWorker
import ChardTenantStore

/// Encodes and decodes keyed rows. ``Tenant`` and ``Tenant/Transaction`` both use it, each with its own way of running
/// an operation.
struct KeyedRows {
    let tenant: Int
    /// Runs an operation in the store, and returns the rows that it read.
    let run: (KeyedOperation) async throws -> [KeyedRow]

    func put(_ value: some Encodable, key: String) async throws {
        let json = String(decoding: try CeleryEncoder().json(value), as: UTF8.self)
        _ = try await run(.put(KeyedRow(key: key, data: json)))
    }

    func get<Value: Decodable>(_ type: Value.Type, key: String) async throws -> Value? {
        guard let row = try await run(.get(key)).first else { return nil }
        return try decode(row, as: type)
    }

    func list<Value: Decodable>(
        _ type: Value.Type,
        prefix: String,
        after: String?,
        limit: Int
    ) async throws -> [(key: String, value: Value)] {
        let rows = try await run(.list(prefix: prefix, after: after, limit: limit))
        return try rows.map { row in (key: row.key, value: try decode(row, as: type)) }
    }

    private func decode<Value: Decodable>(_ row: KeyedRow, as type: Value.Type) throws -> Value {
        do {
            return try CeleryDecoder(limits: DecodingLimits().exact).decode(type, json: Array(row.data.utf8))
        } catch {
            throw ExceptionRecord.valueError(
                "cannot read the row \"\(row.key)\" of tenant \(tenant) as \(type): \(error)"
            )
        }
    }
}
