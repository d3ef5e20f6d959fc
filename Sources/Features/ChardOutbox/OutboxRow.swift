import ChardPostgres

/// A row of the outbox, not yet validated. Times are seconds since 1970, and may be infinite.
struct OutboxRow: Sendable {
    let id: Int
    let taskID: String
    let name: String
    /// JSON. If it is nil, `kwargs` holds a `RecordedMessage`.
    let args: [UInt8]?
    let kwargs: [UInt8]
    let queue: String?
    let eta: Double?
    let expires: Double?
    let priority: Int
    let headers: [UInt8]
    let created: Double
    let lane: String

    var label: String { "\(name)[\(taskID)]" }
}

extension OutboxRow {
    init(_ row: PostgresRow) throws {
        (id, taskID, name) = (try row.int(0), try row.text(1), try row.text(2))
        (args, kwargs, queue) = (try row.nullableBytes(3), try row.bytes(4), try row.nullableText(5))
        (eta, expires, priority) = (try row.nullableDouble(6), try row.nullableDouble(7), try row.int(8))
        (headers, created, lane) = (try row.bytes(9), try row.double(10), try row.text(11))
    }
}
