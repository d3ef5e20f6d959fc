import Foundation
import GRDB

/// A time in which nobody listened, so that counts have a hole there.
package struct ListeningGap: Sendable, Hashable {
    /// Seconds since 1970.
    package var from: Double
    package var to: Double
    /// Why, in words for a person.
    package var reason: String

    package init(from: Double, to: Double, reason: String) { (self.from, self.to, self.reason) = (from, to, reason) }
}

extension History {
    /// The newest first, at most a hundred.
    package func gaps(from: Double, to: Double) async throws -> [ListeningGap] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT begins, ends, reason FROM gaps WHERE ends >= ? AND begins <= ?
                    ORDER BY ends DESC LIMIT 100
                    """,
                arguments: [from, to]
            ).map { ListeningGap(from: $0[0], to: $0[1], reason: $0[2]) }
        }
    }

    package func add(_ gap: ListeningGap) async throws {
        _ = try await write("recording a gap") { db in
            try db.execute(
                sql: "INSERT INTO gaps (begins, ends, reason) VALUES (?, ?, ?)",
                arguments: [gap.from, gap.to, gap.reason]
            )
        }
    }

    /// Notes that everything up to now was heard, so that whoever writes next knows since when it was not.
    package func listened(until time: Double) async throws {
        _ = try await write("recording the time") { db in
            try Facts.set(time, "listened", db)
            try db.cachedStatement(sql: "INSERT OR IGNORE INTO facts VALUES ('since', ?)").execute(arguments: [time])
        }
    }

    /// Since when somebody has listened; nil in a new history. Before that nothing is known.
    package func listenedSince() async throws -> Double? {
        try await database.read { db in
            let since = try Facts.number("since", db)
            // Histories of versions that did not note it: from the first hour in which something happened.
            let hour = try Double.fetchOne(db, sql: "SELECT min(time) FROM series WHERE step = 3600")
            return [since, hour.flatMap { first in since.map { first + 3600 < $0 } == false ? nil : first }]
                .compactMap { $0 }.min()
        }
    }

    /// Until when somebody has listened; nil in a new history.
    package func listenedUntil() async throws -> Double? { try await database.read { try Facts.number("listened", $0) } }
}
