import ChardMonitorModel
import GRDB

/// A task as it lies in the tables `tasks` and `texts`.
struct TaskRow {
    /// The row's; nil: not in the file yet.
    var number: Int64?
    var record: TaskRecord
    /// The texts as they were read from the file, where they may be encrypted.
    var storedTexts = Texts()

    /// The large texts, which are written and indexed only when one of them has changed.
    struct Texts: Hashable {
        var name: String?
        var args: String?
        var kwargs: String?
        var result: String?
        var exception: String?
        var traceback: String?
    }

    var texts: Texts {
        Texts(
            name: record.name,
            args: record.args,
            kwargs: record.kwargs,
            result: record.result,
            exception: record.exception,
            traceback: record.traceback
        )
    }

    static let columns = """
        t.number, t.id, t.state, t.timestamp, t.name, t.worker, t.queue, t.tenant, t.started, t.runtime, t.root, t.parent,
        t.orphaned, t.retries, t.clock, t.sent, t.received, t.succeeded, t.failed, t.retried, t.revoked, t.rejected,
        t.client, t.exchange, t.routing_key, t.eta, t.expires, x.args, x.kwargs, x.result, x.exception, x.traceback,
        t.trace, t.queue_told, t.group_id, t.chord, t.chord_task, t.workflow,
        t.queue_time, t.sent_attempt, t.cpu_time, t.memory, t.memory_growth, t.memory_peak, t.child, t.out_of_memory,
        t.lost
        """

    static let read = "SELECT \(columns) FROM tasks t LEFT JOIN texts x ON x.number = t.number"
    static let readByID = "\(read) WHERE t.id = ?"

    init(number: Int64?, record: TaskRecord) {
        self.number = number
        self.record = record
    }

    /// A row of `read`.
    init(_ row: Row) {
        number = row[0]
        let id: String = row[1]
        var record = TaskRecord(id: id, timestamp: row[3])
        record.state = row[2]
        record.name = Self.some(row[4])
        record.worker = Self.some(row[5])
        record.queue = row[6]
        record.tenant = row[7]
        record.started = Self.some(row[8])
        record.runtime = Self.some(row[9])
        record.rootID = row[10] ?? id
        record.parentID = row[11]
        record.isOrphaned = row[12]
        record.lost = row[46]
        record.retries = row[13]
        record.clock = row[14]
        record.sent = row[15]
        record.received = row[16]
        record.succeeded = row[17]
        record.failed = row[18]
        record.retried = row[19]
        record.revoked = row[20]
        record.rejected = row[21]
        record.client = row[22]
        record.exchange = row[23]
        record.routingKey = row[24]
        record.eta = row[25]
        record.expires = row[26]
        storedTexts = Texts(
            name: record.name,
            args: row[27],
            kwargs: row[28],
            result: row[29],
            exception: row[30],
            traceback: row[31]
        )
        let texts = storedTexts.revealed
        (record.args, record.kwargs, record.result) = (texts.args, texts.kwargs, texts.result)
        (record.exception, record.traceback) = (texts.exception, texts.traceback)
        record.traceID = row[32]
        record.isQueueTold = row[33]
        (record.groupID, record.chordID, record.chordTask, record.workflow) = (row[34], row[35], row[36], row[37])
        (record.queueTime, record.sentAttempt) = (row[38], row[39])
        if let isOutOfMemory = row[45] as Bool? {
            var usage = RunUsage()
            (usage.cpuTime, usage.memory, usage.memoryGrowth) = (row[40], row[41], row[42])
            (usage.memoryPeak, usage.child, usage.isOutOfMemory) = (row[43], row[44], isOutOfMemory)
            record.usage = usage
        }
        self.record = record
    }

    private static func some(_ text: String) -> String? { text.isEmpty ? nil : text }
    private static func some(_ number: Double) -> Double? { number < 0 ? nil : number }

    /// When it was first told of, as far as that is known.
    var arrived: Double { record.received ?? record.sent ?? record.timestamp }

    /// Of a task that is not its own root.
    var foreignRoot: String? { record.rootID == record.id ? nil : record.rootID }

    /// The workflow that it belongs to; nil for a task that may be alone.
    var foreignWorkflow: String? { record.workflow ?? foreignRoot }

    /// In the order of `assignments`.
    private var values: [DatabaseValue] {
        func value(_ value: (some DatabaseValueConvertible)?) -> DatabaseValue { value?.databaseValue ?? .null }
        let task = record
        return [
            value(task.state), value(task.timestamp), value(task.name ?? ""), value(task.worker ?? ""),
            value(task.queue), value(task.tenant), value(arrived), value(task.started ?? -1), value(task.runtime ?? -1),
            value(foreignRoot), value(task.parentID), value(task.isOrphaned), value(task.retries), value(task.clock),
            value(task.sent), value(task.received), value(task.succeeded), value(task.failed), value(task.retried),
            value(task.revoked), value(task.rejected), value(task.client), value(task.exchange),
            value(task.routingKey), value(task.eta), value(task.expires),
            value(task.traceID), value(task.isQueueTold), value(task.groupID), value(task.chordID),
            value(task.chordTask), value(task.workflow),
            value(task.queueTime), value(task.sentAttempt), value(task.usage?.cpuTime), value(task.usage?.memory),
            value(task.usage?.memoryGrowth), value(task.usage?.memoryPeak), value(task.usage?.child),
            value(task.usage?.isOutOfMemory), value(task.lost),
        ]
    }

    private static let assignments = [
        "state", "timestamp", "name", "worker", "queue", "tenant", "arrived", "started", "runtime", "root", "parent",
        "orphaned", "retries", "clock", "sent", "received", "succeeded", "failed", "retried", "revoked", "rejected",
        "client", "exchange", "routing_key", "eta", "expires", "trace", "queue_told",
        "group_id", "chord", "chord_task", "workflow",
        "queue_time", "sent_attempt", "cpu_time", "memory", "memory_growth", "memory_peak", "child", "out_of_memory",
        "lost",
    ]

    private static let insertion = """
        INSERT INTO tasks (\(assignments.joined(separator: ", ")), id)
        VALUES (\(assignments.map { _ in "?" }.joined(separator: ", ")), ?)
        """

    /// Adds the row to the file, and takes its number from there.
    mutating func insert(_ db: Database) throws {
        try db.cachedStatement(sql: Self.insertion).execute(
            arguments: StatementArguments(values + [record.id.databaseValue])
        )
        number = db.lastInsertedRowID
    }

    /// Writes what is different. Columns that a statement does not name cost no work on their indexes, even though
    /// SQLite would find the same values there.
    func update(_ before: TaskRow, _ db: Database) throws {
        let changed = zip(values, before.values).enumerated().filter { $1.0 != $1.1 }
        guard !changed.isEmpty else { return }
        let columns = changed.map { "\(Self.assignments[$0.offset]) = ?" }.joined(separator: ", ")
        try db.cachedStatement(sql: "UPDATE tasks SET \(columns) WHERE number = ?").execute(
            arguments: StatementArguments(changed.map(\.element.0) + [number.databaseValue])
        )
    }
}
