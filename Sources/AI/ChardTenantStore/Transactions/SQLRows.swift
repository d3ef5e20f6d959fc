import CeleryProtocol
import ChardPostgres

/// The result of a task's statement.
package struct SQLRows: Sendable {
    private let rows: PostgresRows

    init(_ rows: PostgresRows) { self.rows = rows }

    /// The number of rows that were changed or selected.
    package var count: Int { rows.affected }

    /// Decodes the rows. Each property takes the column of its name. A single column that no property takes is decoded
    /// as the value itself.
    package func decoded<Row: Decodable>(as type: Row.Type) throws(TenantError) -> [Row] {
        guard let first = rows.first else { return [] }
        let columns = ResultColumns(rows)
        do {
            if columns.names.count == 1, !Self.hasProperty(type, for: first, columns) {
                return try rows.map { try columns.decode(type, column: 0, of: $0) }
            }
            return try rows.map { try Row(from: RowDecoder(row: $0, columns: columns)) }
        } catch {
            throw .invalid("cannot decode the result as \(type): \(error)")
        }
    }

    /// Whether the type has a property for one of the columns, which a trial decoding of one row shows.
    private static func hasProperty(_ type: any Decodable.Type, for row: PostgresRow, _ columns: ResultColumns) -> Bool
    {
        let usage = RowUsage()
        _ = try? type.init(from: RowDecoder(row: row, columns: columns, usage: usage))
        return usage.hasTakenColumn && !usage.hasListedKeys
    }
}

/// Records how a type has used a row while decoding it. Dictionaries and enums list the keys, and so have no property
/// for a column.
private final class RowUsage {
    var hasTakenColumn = false
    var hasListedKeys = false
}

/// The names and types of a result's columns.
private struct ResultColumns {
    let names: [String]
    private let types: [UInt32]
    private let numbersByName: [String: Int]

    init(_ rows: PostgresRows) {
        names = rows.columns
        types = rows.types
        // An exact name takes precedence over a folded one, and an earlier column over a later one.
        let exactNames = names.enumerated().map { number, name in (name, number) }
        let foldedNames = names.enumerated().map { number, name in (Self.folded(name), number) }
        numbersByName = Dictionary(exactNames + foldedNames) { first, _ in first }
    }

    /// Returns the number of a property's column, ignoring case and underscores. For example, `tenantID` finds
    /// `tenant_id`.
    func number(of name: String) -> Int? { numbersByName[name] ?? numbersByName[Self.folded(name)] }

    func decode<Value: Decodable>(_ type: Value.Type, column: Int, of row: PostgresRow) throws -> Value {
        let text = try row.nullableText(.number(column))
        do {
            return try SQLValue(text: text, type: types[column]).decoded(as: type)
        } catch {
            let problem = text == nil ? "is NULL; use an optional type" : "is not a valid \(type): \(error)"
            throw Mismatch(description: "column \(names[column]) \(problem)")
        }
    }

    private static func folded(_ name: String) -> String { name.lowercased().filter { $0 != "_" } }
}

/// A row does not fit the type that it is decoded as.
private struct Mismatch: Error, CustomStringConvertible {
    let description: String
}

/// Decodes one row as a keyed container whose keys are the columns.
private struct RowDecoder: Decoder {
    let row: PostgresRow
    let columns: ResultColumns
    var usage: RowUsage?

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RowContainer(decoder: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw notScalar }

    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw notScalar }

    private var notScalar: Mismatch {
        Mismatch(description: "it has \(columns.names.count) columns; select one, or use a struct")
    }
}

/// The keyed container of ``RowDecoder``.
private struct RowContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: RowDecoder

    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] {
        decoder.usage?.hasListedKeys = true
        return decoder.columns.names.compactMap { Key(stringValue: $0) }
    }

    func contains(_ key: Key) -> Bool { decoder.columns.number(of: key.stringValue) != nil }

    func decodeNil(forKey key: Key) throws -> Bool { try decoder.row.isNull(.number(column(key))) }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try decoder.columns.decode(type, column: column(key), of: decoder.row)
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type,
        forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> {
        throw nestedContainerError(key)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        throw nestedContainerError(key)
    }

    func superDecoder() -> any Decoder { decoder }

    func superDecoder(forKey key: Key) throws -> any Decoder { throw nestedContainerError(key) }

    private func nestedContainerError(_ key: Key) -> Mismatch {
        Mismatch(description: "\(key.stringValue) uses a nested container; decode it as a type of its own")
    }

    private func column(_ key: Key) throws -> Int {
        guard let number = decoder.columns.number(of: key.stringValue) else {
            let names = decoder.columns.names.joined(separator: ", ")
            throw Mismatch(description: "it has no column for \(key.stringValue), only \(names)")
        }
        decoder.usage?.hasTakenColumn = true
        return number
    }
}
