import CeleryProtocol
import ChardPostgres

/// The result of a task's statement.
package struct SQLRows: Sendable {
    private let rows: PostgresRows

    init(_ rows: PostgresRows) { self.rows = rows }

    /// The number of rows that were changed or selected.
    package var count: Int { rows.affected }

    /// A single column decodes as the value itself. Otherwise each property takes the column of its name.
    package func decoded<Row: Decodable>(as type: Row.Type) throws(TenantError) -> [Row] {
        let columns = Columns(rows)
        var isScalar = columns.names.count == 1
        do {
            return try rows.map { row in
                if isScalar, let value = try? columns.value(0, of: row).decoded(as: type) { return value }
                let value = try Row(from: RowDecoder(row: row, columns: columns))
                isScalar = false
                return value
            }
        } catch {
            throw .invalid("cannot decode the result as \(type): \(error)")
        }
    }
}

private struct Columns {
    let names: [String]
    private let types: [UInt32]
    private let numbers: [String: Int]

    init(_ rows: PostgresRows) {
        names = rows.columns
        types = rows.types
        let exact = zip(names, names.indices).map { ($0, $1) }
        numbers = Dictionary(exact + exact.map { (Self.folded($0), $1) }) { first, _ in first }
    }

    /// `tenantID` finds `tenant_id`.
    func number(of name: String) -> Int? { numbers[name] ?? numbers[Self.folded(name)] }

    func value(_ number: Int, of row: PostgresRow) throws -> SQLValue {
        SQLValue(text: try row.nullableText(.number(number)), type: types[number])
    }

    private static func folded(_ name: String) -> String { name.lowercased().filter { $0 != "_" } }
}

private struct Mismatch: Error, CustomStringConvertible {
    let description: String
}

private struct RowDecoder: Decoder {
    let row: PostgresRow
    let columns: Columns

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RowContainer(decoder: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw notScalar }

    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw notScalar }

    var notScalar: Mismatch {
        guard columns.names.count == 1 else {
            return Mismatch(description: "it has \(columns.names.count) columns; select one, or use a struct")
        }
        let isNull = (try? row.isNull(0)) == true
        let problem = isNull ? "is NULL; use an optional type" : "has another type"
        return Mismatch(description: "column \(columns.names[0]) \(problem)")
    }
}

private struct RowContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: RowDecoder

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { decoder.columns.names.compactMap { Key(stringValue: $0) } }

    func contains(_ key: Key) -> Bool { decoder.columns.number(of: key.stringValue) != nil }

    func decodeNil(forKey key: Key) throws -> Bool { try value(key).text == nil }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        let value = try value(key)
        do {
            return try value.decoded(as: type)
        } catch {
            let problem = value.text == nil ? "is NULL; make the property optional" : "is not a valid \(type): \(error)"
            throw Mismatch(description: "the column for \(key.stringValue) \(problem)")
        }
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type,
        forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> {
        throw nested(key)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw nested(key) }

    func superDecoder() -> any Decoder { decoder }

    func superDecoder(forKey key: Key) throws -> any Decoder { throw nested(key) }

    private func nested(_ key: Key) -> Mismatch {
        Mismatch(description: "\(key.stringValue) uses a nested container; decode it as a type of its own")
    }

    private func value(_ key: Key) throws -> SQLValue {
        guard let number = decoder.columns.number(of: key.stringValue) else {
            let names = decoder.columns.names.joined(separator: ", ")
            throw Mismatch(description: "it has no column for \(key.stringValue), only \(names)")
        }
        return try decoder.columns.value(number, of: decoder.row)
    }
}
