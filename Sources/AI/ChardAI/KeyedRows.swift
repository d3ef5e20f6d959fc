import CeleryWorker
import ChardTenantStore

/// The calls for keyed rows, which a tenant and its transactions share.
struct KeyedRows {
    let tenant: Int
    let run: (KeyedOperation) async throws -> [KeyedRow]

    func put(_ value: some Encodable, key: String) async throws {
        let json = String(decoding: try CeleryEncoder().json(value), as: UTF8.self)
        _ = try await run(.put(KeyedRow(key: key, data: json)))
    }

    func get<Value: Decodable>(_ type: Value.Type, key: String) async throws -> Value? {
        try await run(.get(key)).first.map { try decode($0, as: type) }
    }

    func list<Value: Decodable>(
        _ type: Value.Type,
        prefix: String,
        after: String?,
        limit: Int
    ) async throws -> [(key: String, value: Value)] {
        try await run(.list(prefix: prefix, after: after, limit: limit)).map { ($0.key, try decode($0, as: type)) }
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
