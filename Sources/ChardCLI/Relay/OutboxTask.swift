import CeleryWorker
import ChardIO
import ChardPostgres

/// A row of the outbox.
struct OutboxTask: Sendable {
    let id: Int
    let call: TaskCall
    /// Microseconds since 1970.
    let created: Int

    /// `name[id]`, as logs have it.
    var label: String { "\(call.name)[\(call.options.id ?? "")]" }

    static let select = """
        SELECT id, task_id::text, name, args::text, kwargs::text, queue, (extract(epoch FROM eta) * 1000000)::bigint,
          (extract(epoch FROM expires) * 1000000)::bigint, priority, headers::text,
          (extract(epoch FROM created) * 1000000)::bigint
        FROM chard.outbox WHERE id > $1 ORDER BY id LIMIT $2
        """

    /// - Parameter doubtful: What was there then may have been sent: its worker looks whether it has run. As `created`.
    init(_ row: PostgresRow, doubtful: Int) throws {
        (id, created) = (try row.int(0), try row.int(10))
        var options = SendOptions()
        options.id = try row.text(1)
        options.queue = try row.nullableText(5)
        options.eta = try row.nullableInt(6).map { Timestamp(microsecondsSince1970: Int64($0)) }
        options.expires = try row.nullableInt(7).map { .microseconds(max(0, Int64($0) - WallClock.microseconds)) }
        options.priority = UInt8(clamping: try row.int(8))
        options.headers = try Self.json(row, 9).mapValue ?? [:]
        if created <= doubtful { options.headers[TaskMessage.againHeader] = true }
        call = TaskCall(
            try row.text(2),
            args: try Self.json(row, 3).arrayValue ?? [],
            kwargs: try Self.json(row, 4).mapValue ?? [:],
            options
        )
    }

    private static func json(_ row: PostgresRow, _ column: Int) throws -> CeleryValue {
        try JSONParser.parse(try row.bytes(.number(column)))
    }
}
