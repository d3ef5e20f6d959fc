import CeleryProtocol
import ChardIO
import Foundation

/// The row of `chard.task_writes` that makes an insert happen once.
package struct InsertRecord: Sendable {
    /// Appended to a record's name each time that its insert is made again.
    private static let repeatMark: Character = "+"

    /// The record's unique name among the tenant's records.
    package let name: String
    /// The name that an earlier version recorded for the same insert.
    let formerName: String?
    /// The value for the rows' column `task_id`.
    package let task: String

    package init(_ name: String) {
        self.name = name
        formerName = nil
        task = name
    }

    /// Creates the record for a task that inserts once. Messages that share an ID but have different rows are different
    /// inserts.
    ///
    /// - Parameters:
    ///   - original: The ID of the task that this one retries, or its own.
    ///   - mayHaveRun: Whether the task may have run before, so that a record named only by its ID is its own.
    package init(of rows: [NewTenantRow], task: String, original: String, mayHaveRun: Bool) {
        name = "\(original)#\(Self.digest(of: rows))"
        formerName = mayHaveRun ? original : nil
        self.task = task
    }

    /// A short hash of the rows' agents, dates and data.
    private static func digest(of rows: [NewTenantRow]) -> String {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(rows.reduce(0) { $0 + $1.data.utf8.count + 40 })
        for row in rows {
            let id = row.agentID.uuid
            bytes += [
                id.0, id.1, id.2, id.3, id.4, id.5, id.6, id.7, id.8, id.9, id.10, id.11, id.12, id.13, id.14, id.15,
            ]
            if let date = row.createdAt { bytes += "\(date.microsecondsSince1970)".utf8 }
            bytes.append(0)
            bytes += row.data.utf8
            bytes.append(0)
        }
        return Digest.hex(Digest.sha256(bytes).prefix(8))
    }

    /// The suffix of a second record, which says that the task itself has deleted rows of this insert.
    package static let deletedMark = "-"

    /// The record for making the insert again after its rows were deleted. Records are never changed, because moves
    /// only copy new ones.
    package var next: InsertRecord { InsertRecord(name + String(Self.repeatMark)) }

    /// Returns the original name of an insert that may have been made again.
    package static func firstName(_ name: String) -> String {
        let repeatCount = name.reversed().prefix { $0 == repeatMark }.count
        return String(name.dropLast(repeatCount))
    }
}
