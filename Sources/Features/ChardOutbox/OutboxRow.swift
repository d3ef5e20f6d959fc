import ChardPostgres

/// A row of the outbox, not yet validated. Times are seconds since 1970, and may be infinite.
struct OutboxRow: Sendable {
    let id: Int
    let taskID: String
    let name: String
    /// The positional arguments as JSON. If they are nil, `kwargs` holds a `RecordedMessage`.
    let args: [UInt8]?
    let kwargs: [UInt8]
    let queue: String?
    let eta: Double?
    let expires: Double?
    let priority: Int
    let headers: [UInt8]
    let created: Double
    /// The row's queue, or its task if it names no queue. See ``OutboxHolds``.
    let destination: String

    /// How the log names the row.
    var label: String { "\(name)[\(taskID)]" }
}

extension OutboxRow {
    /// Reads the columns in the order in which ``OutboxTable`` selects them.
    init(_ row: PostgresRow) throws {
        id = try row.int(0)
        taskID = try row.text(1)
        name = try row.text(2)
        args = try row.nullableBytes(3)
        kwargs = try row.bytes(4)
        queue = try row.nullableText(5)
        eta = try row.nullableDouble(6)
        expires = try row.nullableDouble(7)
        priority = try row.int(8)
        headers = try row.bytes(9)
        created = try row.double(10)
        destination = try row.text(11)
    }
}
