import CeleryProtocol
import ChardIO
import Foundation

/// The row of `chard.task_writes` that makes an insert happen once.
package struct InsertRecord: Sendable {
    package let name: String
    /// The name that an earlier version recorded for the same insert.
    let formerName: String?
    /// For the column `task_id` of the rows.
    package let task: String

    package init(_ name: String) {
        self.name = name
        formerName = nil
        task = name
    }

    /// For a task that inserts once. Messages that share an ID but have other rows are other inserts.
    ///
    /// - Parameters:
    ///   - original: The ID of the task that this one retries, or its own.
    ///   - mayHaveRun: Whether a record of only the ID is this task's own.
    package init(of rows: [NewTenantRow], task: String, original: String, mayHaveRun: Bool) {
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
        name = "\(original)#\(Digest.hex(Digest.sha256(bytes).prefix(8)))"
        formerName = mayHaveRun ? original : nil
        self.task = task
    }

    /// Ends the name of a second record, which says that the task has deleted rows of this insert itself.
    package static let deletedMark = "-"

    /// The record for making the insert again after that. Records are never changed, because moves only copy new ones.
    package var next: InsertRecord { InsertRecord(name + "+") }

    /// The first name of an insert that was made again.
    package static func firstName(_ name: String) -> String {
        String(name.dropLast(name.reversed().prefix { $0 == "+" }.count))
    }
}
