import CeleryProtocol
import Foundation

/// Moments as PostgreSQL counts them: microseconds, UTC.
enum PostgresTime {
    /// Microseconds between 1970 and 2000, where PostgreSQL's `timestamptz` begins.
    private static let epoch2000: Int64 = 946_684_800_000_000

    /// Microseconds since 2000, as in the binary format.
    static func since2000(_ moment: Timestamp) -> Int64 { moment.microsecondsSince1970 - epoch2000 }

    /// From a column that `microseconds(of:)` makes.
    static func moment(microseconds: Int) -> Timestamp {
        Timestamp(microsecondsSince1970: Int64(microseconds) + epoch2000)
    }

    /// SQL for the moment that a `bigint` expression counts. An interval is multiplied as a double, which would round
    /// the microseconds of distant years.
    static func timestamp(_ microseconds: String) -> String {
        "(timestamptz '2000-01-01 00:00:00+00' + (\(microseconds) / 1000000) * interval '1 second' "
            + "+ (\(microseconds) % 1000000) * interval '1 microsecond')"
    }

    /// SQL for the `bigint` that counts a moment.
    static func microseconds(of column: String) -> String {
        "(extract(epoch FROM \(column)) * 1000000)::bigint - 946684800000000"
    }
}

extension Timestamp {
    /// A date outside the years 1 to 9999 becomes the nearest one inside.
    package init(_ date: Date) {
        let seconds = min(253_402_300_799, max(-62_135_596_800, date.timeIntervalSince1970))
        self.init(microsecondsSince1970: Int64((seconds * 1_000_000).rounded()))
    }
}
