import CeleryProtocol
import ChardIO
import ChardPostgres

/// A statement from a task, with its parameters `$1`, `$2`, ….
package struct AppStatement: Sendable {
    /// The commands that a task may use. Isolation rests on settings of the transaction, so a task must not end it or
    /// change the session.
    private static let allowedCommands = [
        "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "WITH", "VALUES", "TABLE", "CALL",
    ]

    let statement: PostgresStatement

    package init(_ sql: String, _ values: [CeleryValue]) throws(TenantError) {
        let command = Self.command(of: sql)
        guard Self.allowedCommands.contains(command) else {
            throw .invalid(
                "a task's SQL must start with one of \(Self.allowedCommands.joined(separator: ", ")), not "
                    + "\"\(command.prefix(20))\"; Chard begins and ends the transaction, and migrations change tables"
            )
        }
        var statement = PostgresStatement(sql, try values.map(Self.parameter))
        statement.mayBePrepared = false
        self.statement = statement
    }

    /// Returns the statement's first word in upper case. It skips parentheses and comments, which may be nested.
    private static func command(of sql: String) -> String {
        var rest = sql.utf8[...]
        var commentDepth = 0
        while let byte = rest.first {
            if rest.starts(with: "/*".utf8) {
                commentDepth += 1
                rest = rest.dropFirst(2)
            } else if commentDepth > 0, rest.starts(with: "*/".utf8) {
                commentDepth -= 1
                rest = rest.dropFirst(2)
            } else if commentDepth > 0 || byte <= UInt8(ascii: " ") || byte == UInt8(ascii: "(") {
                rest = rest.dropFirst()
            } else if rest.starts(with: "--".utf8) {
                rest = rest.drop { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
            } else {
                break
            }
        }
        return Substring(rest).prefix(while: \.isLetter).uppercased()
    }

    /// Converts a value into a parameter without a type. PostgreSQL infers the type from the SQL.
    private static func parameter(_ value: CeleryValue) throws(TenantError) -> PostgresValue {
        switch value {
        case .bytes(let bytes):
            return .bytes(bytes)
        case .array(let elements):
            var array = ArrayText()
            for element in elements { array.append(try text(element)) }
            return array.value
        default:
            return try text(value).map(PostgresValue.text) ?? .null
        }
    }

    /// Returns a value in PostgreSQL's text format, or nil for NULL.
    private static func text(_ value: CeleryValue) throws(TenantError) -> String? {
        switch value {
        case .null: return nil
        case .bool(let flag): return "\(flag)"
        case .int(let number): return "\(number)"
        case .double(let number): return "\(number)"
        case .bytes(let bytes): return "\\x" + Digest.hex(bytes)
        case .array, .map: return String(decoding: JSONWriter.bytes(value), as: UTF8.self)
        case .string(let text) where text.utf8.contains(0):
            throw .invalid("a string in the statement contains U+0000, which cannot be stored")
        case .string(let text), .bigInt(let text), .decimal(let text), .uuid(let text), .datetime(let text),
            .date(let text), .time(let text):
            return text
        }
    }
}
