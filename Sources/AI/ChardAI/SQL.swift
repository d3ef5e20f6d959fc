import CeleryWorker
import ChardTenantStore

extension Tenant {
    /// One statement, written as a string literal. Interpolated values are always sent as parameters, never as SQL.
    ///
    ///     "SELECT title FROM articles WHERE id = ANY(\(ids)) AND updated_at > \(date)"
    ///
    /// An array becomes a PostgreSQL array, `nil` becomes NULL, and a struct or a dictionary becomes JSON.
    public struct SQL: ExpressibleByStringInterpolation, Sendable {
        public struct StringInterpolation: StringInterpolationProtocol {
            fileprivate var parts: [Part] = []

            public init(literalCapacity: Int, interpolationCount: Int) {
                parts.reserveCapacity(2 * interpolationCount + 1)
            }

            public mutating func appendLiteral(_ literal: String) { parts.append(.text(literal)) }

            public mutating func appendInterpolation(_ value: some Encodable) {
                parts.append(.value(Result { try CeleryEncoder().encode(value) }))
            }

            /// Without this overload, the compiler warns about every optional.
            public mutating func appendInterpolation(_ value: (some Encodable)?) {
                parts.append(.value(Result { try CeleryEncoder().encode(value) }))
            }

            /// Sends any value as JSON, such as an array for a `jsonb` column.
            public mutating func appendInterpolation(json value: some Encodable) {
                let json = Result<CeleryValue, any Error> {
                    .string(String(decoding: try CeleryEncoder().json(value), as: UTF8.self))
                }
                parts.append(.value(json))
            }

            /// Sends an optional value as JSON, or NULL if it is nil.
            public mutating func appendInterpolation(json value: (some Encodable)?) {
                if let value {
                    appendInterpolation(json: value)
                } else {
                    parts.append(.value(.success(.null)))
                }
            }

            /// Inserts other SQL with its parameters, such as an optional condition.
            public mutating func appendInterpolation(_ fragment: SQL) { parts += fragment.parts }
        }

        fileprivate enum Part {
            case text(String)
            /// An interpolation cannot throw, so an encoding error is kept until the statement is built.
            case value(Result<CeleryValue, any Error>)
        }

        private let parts: [Part]

        public init(stringLiteral value: String) { parts = [.text(value)] }

        public init(stringInterpolation: StringInterpolation) { parts = stringInterpolation.parts }

        /// Builds the statement, with a numbered placeholder for each value.
        func statement() throws -> AppStatement {
            var sql = ""
            var values: [CeleryValue] = []
            for part in parts {
                switch part {
                case .text(let text):
                    sql += text
                case .value(let value):
                    values.append(try value.get())
                    // The space keeps a digit that follows from changing the number.
                    sql += "$\(values.count) "
                }
            }
            return try AppStatement(sql, values)
        }
    }
}
