import CeleryProtocol
import ChardPostgres

extension PostgresRow {
    /// Reads a column of microseconds since 1970.
    func nullableTime(_ column: Int) throws -> Timestamp? {
        try nullableInt(.number(column)).map { Timestamp(microsecondsSince1970: Int64($0)) }
    }

    func time(_ column: Int) throws -> Timestamp {
        Timestamp(microsecondsSince1970: Int64(try int(.number(column))))
    }
}
