import CeleryProtocol
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres

/// A row of `chard.process_requests`, which keeps requests that arrive before their process or more than once.
struct StoredRequest: Sendable {
    enum Content: Sendable {
        /// A signal, cancel or undo that arrived before the start.
        case early(ProcessCommand)
        /// A receipt: the command was applied, and a redelivery is ignored.
        case applied
        /// The start of this subprocess was rejected, so there will never be anything to compensate.
        case rejectedStart(parent: String)
    }

    /// The time after which rows are deleted, as a PostgreSQL interval.
    static let lifetime = "24 hours"

    /// The ID of the task that carried the request. It is empty for a rejected start.
    let task: String
    let content: Content

    var command: ProcessCommand? { if case .early(let command) = content { command } else { nil } }

    var isReceipt: Bool { if case .applied = content { true } else { false } }

    var parentOfRejectedStart: String? { if case .rejectedStart(let parent) = content { parent } else { nil } }

    /// The stored form, which is nil for a receipt.
    var json: CeleryValue? {
        switch content {
        case .early(.signal(let name, let value, _)): ["kind": "signal", "name": .string(name), "value": value]
        case .early(.cancel(_, let reason)): ["kind": "cancel", "reason": reason.map(CeleryValue.string) ?? .null]
        case .early(.undo(let call)): ["kind": "undo", "call": .int(call)]
        case .rejectedStart(let parent): ["kind": "rejected", "parent": .string(parent)]
        case .early, .applied: nil
        }
    }

    init(task: String, _ content: Content) {
        self.task = task
        self.content = content
    }

    init(task: String, json: CeleryValue?) {
        self.task = task
        content =
            switch json?["kind"]?.stringValue {
            case "signal": .early(.signal(json?["name"]?.stringValue ?? "", json?["value"] ?? .null, id: task))
            case "cancel": .early(.cancel(by: nil, reason: json?["reason"]?.stringValue))
            case "undo": .early(.undo(call: json?["call"]?.intValue ?? 0))
            case "rejected": .rejectedStart(parent: json?["parent"]?.stringValue ?? "")
            default: .applied
            }
    }

    /// The rows of these processes, in the order of arrival.
    static func select(_ keys: [String]) -> PostgresStatement {
        PostgresStatement(
            """
            SELECT process::text, task, request::text FROM chard.process_requests
            WHERE process = ANY (\(BatchPlan.keys())) ORDER BY number
            """,
            [ArrayText.of(keys)]
        )
    }

    /// Selects processes with early requests that can be applied now. A start and a request in two concurrent
    /// transactions do not see each other.
    static func overlooked(within age: String) -> String {
        """
        SELECT DISTINCT process::text FROM chard.process_requests r
        WHERE received > now() - interval '\(age)' AND request IS NOT NULL AND task <> '' AND (
          EXISTS (SELECT 1 FROM chard.processes p WHERE p.id = r.process)
          OR EXISTS (SELECT 1 FROM chard.process_requests s WHERE s.process = r.process AND s.task = '')
        ) LIMIT 500
        """
    }
}

/// What one transaction changes in `chard.process_requests`.
struct StoredRequestChanges {
    /// The rows to add, as one array for each column.
    private struct AddedRows {
        var processes = ArrayText()
        var tasks = ArrayText()
        var labels = ArrayText()
        var texts = ArrayText()
        var count = 0
    }

    /// The primary keys of the rows to remove.
    private struct RemovedRows {
        var processes = ArrayText()
        var tasks = ArrayText()
        var count = 0
    }

    private var added = AddedRows()
    private var removed = RemovedRows()
    private let keys: KeyRing?

    init(keys: KeyRing?) { self.keys = keys }

    mutating func add(_ request: StoredRequest, key: String, id: String) {
        added.processes.append(key)
        added.tasks.append(request.task)
        added.labels.append(id)
        added.texts.append(json: request.json.map { StoredJSON.encrypted(StoredJSON.bytes($0), with: keys) })
        added.count += 1
    }

    mutating func remove(task: String, key: String) {
        removed.processes.append(key)
        removed.tasks.append(task)
        removed.count += 1
    }

    var statements: [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if removed.count > 0 {
            statements.append(PostgresStatement(Self.delete, [removed.processes.value, removed.tasks.value]))
        }
        if added.count > 0 {
            let values = [added.processes, added.tasks, added.labels, added.texts].map(\.value)
            statements.append(PostgresStatement(Self.insert, values))
        }
        return statements
    }

    private static let delete = """
        DELETE FROM chard.process_requests k USING unnest($1::uuid[], $2::text[]) AS r (process, task)
        WHERE k.process = r.process AND k.task = r.task
        """

    private static let insert = """
        INSERT INTO chard.process_requests (process, task, label, request)
        SELECT * FROM unnest($1::uuid[], $2::text[], $3::text[], $4::json[]) ON CONFLICT DO NOTHING
        """
}
