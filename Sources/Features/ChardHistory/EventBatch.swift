import CeleryProtocol
import ChardCrypto
import ChardMonitorModel
import GRDB
import OrderedCollections

/// Adds a batch of events within one transaction: each task is read and written once, whatever was told of it.
struct EventBatch {
    private let db: Database
    private let maxText: Int
    private let redact: History.Redact
    private let route: History.Route
    private let now: Double
    private var series: SeriesBatch
    private var outcomes = OutcomeBatch()
    private var argumentIndex = ArgumentIndex()
    private var texts: [(number: Int64, old: TaskRow?, new: TaskRow.Texts)] = []
    private var accepted = History.Accepted()
    /// By how many tasks each state has grown.
    private var states: [String: Int] = [:]
    /// Nil without encryption.
    private let keys: KeyRing?
    var redactedKeys = ["args", "kwargs", "result", "exception", "traceback"]
    /// A task of many attempts keeps the newest moments only.
    static let maxMoments = 200
    /// A task keeps one moment of each of these types.
    private static let singleMoments = [TaskMoment.progress, TaskMoment.realName]

    init(_ db: Database, for history: History, now: Double, appVersion: @escaping History.AppVersion = { _ in nil }) {
        (self.db, self.now, series) = (db, now, SeriesBatch(now: now))
        (maxText, redact, route, keys) = (history.settings.maxText, history.redact, history.route, history.keys)
        outcomes.version = appVersion
    }

    mutating func add(_ events: [TaskEventReading]) throws -> History.Accepted {
        var order: [String] = []
        var byTask: [String: [TaskEventReading]] = [:]
        for event in events {
            if byTask[event.id] == nil { order.append(event.id) }
            byTask[event.id, default: []].append(event)
        }
        for id in order { try add(byTask[id] ?? [], to: id) }
        try flush()
        return accepted
    }

    /// Writes the texts, indexes and sums of the tasks that have changed.
    mutating func flush() throws {
        // In ascending order, because FTS5 starts a new segment at each step back.
        for (number, old, new) in texts.sorted(by: { $0.number < $1.number }) {
            try TaskTexts.replace(old, by: new, number, keys: keys, db)
        }
        try argumentIndex.write(to: db)
        try series.write(to: db)
        try outcomes.write(to: db)
        try WorkerTable.add(accepted.counts, to: db)
        try Facts.addTasks(states, db)
    }

    private mutating func add(_ events: [TaskEventReading], to id: String) throws {
        var row = try Self.row(id, db) ?? TaskRow(number: nil, record: TaskRecord(id: id, timestamp: 0))
        let (before, known) = (row, row.number != nil)
        var moments: [TaskMoment] = []
        for event in events {
            let event = redacted(event)
            if row.record.mayKnow(event), try has(event, row.number, or: moments) { continue }
            let (received, started) = (row.record.received, row.record.started)
            let isCounting = try counts(event, row)
            let change = row.record.merge(event, maxText: maxText)
            guard !change.isRepeated else { continue }
            for new in change.moments where Self.singleMoments.contains(new.type) {
                moments.removeAll { $0.type == new.type }
            }
            moments += change.moments
            let measured = row.record.measure(event, earlierStart: started, now: now)
            if isCounting {
                count(event, row.record, measured, received: received, started: started)
            } else if !event.isStored {
                // The outcome from the result backend was counted already, but it had no measurements.
                let runtime = Self.runtime(of: event, started: started)
                series.measure(event, name: row.record.name, runtime: runtime, usage: measured.usage)
            }
        }
        guard row.record != before.record || !moments.isEmpty else { return }
        complete(&row.record)
        if row.record.workflow == nil { row.record.workflow = try workflow(of: row, before: before) }
        try write(&row, before: known ? before : nil)
        guard let number = row.number else { return }
        for moment in moments { try write(moment, number) }
    }

    /// Changes a task without an event, at most once in a batch. Call `flush` after the last.
    mutating func change(_ id: String, _ body: (inout TaskRecord) -> Void) throws {
        let before = try Self.row(id, db)
        var row = before ?? TaskRow(number: nil, record: TaskRecord(id: id, timestamp: 0))
        body(&row.record)
        complete(&row.record)
        if row.record != before?.record, row.record.timestamp > 0 { try write(&row, before: before) }
    }

    static func row(_ id: String, _ db: Database) throws -> TaskRow? {
        // Mapping the cursor spares the copy of each row.
        try Row.fetchCursor(db.cachedStatement(sql: TaskRow.readByID), arguments: [id]).map(TaskRow.init).next()
    }

    // MARK: Fields

    private func redacted(_ event: TaskEventReading) -> TaskEventReading {
        var fields = event.fields
        if event.isCustom, var progress = TaskProgress(.map(fields)), let label = progress.label {
            progress.label = redact(TaskEventReading.cut(label, to: maxText))
            return event.with((try? JSONParser.parse(Array(progress.json.utf8)))?.mapValue ?? [:])
        }
        for key in redactedKeys {
            guard case .string(let text) = fields[key] else { continue }
            // Long texts are cut first, but not so short that a name were cut from its value.
            fields[key] = .string(redact(TaskSecrets.bounded(text, key, maxText: maxText)))
        }
        return event.with(fields)
    }

    private func complete(_ task: inout TaskRecord) {
        if task.tenant == nil {
            task.tenant = TenantArgument.value(in: task.kwargs) ?? TenantArgument.value(in: task.args)
        }
        if task.queue == nil, let name = task.name { task.queue = route(name, task.worker) }
    }

    /// Members of a group that are roots themselves have the group in common, and what follows has it from its root.
    private func workflow(of row: TaskRow, before: TaskRow) throws -> String? {
        guard let root = row.foreignRoot else { return row.record.groupID }
        guard before.foreignRoot == nil else { return nil }
        return try String.fetchOne(
            db.cachedStatement(sql: "SELECT workflow FROM tasks WHERE id = ?"),
            arguments: [root]
        )
    }

    // MARK: Counting

    /// Whether the event counts in the charts and for its worker. An outcome from the result backend counts in place of
    /// the worker's event, which may still arrive.
    private func counts(_ event: TaskEventReading, _ row: TaskRow) throws -> Bool {
        guard event.subject == "succeeded" || event.subject == "failed" else { return !event.isStored }
        if event.isStored { return series.time(of: event) == event.timestamp }
        let known = event.subject == "failed" ? row.record.failed : row.record.succeeded
        guard let known, !row.record.isRunningAgain else { return true }
        // Of these types, only a stored outcome has a moment with a text.
        return try Bool.fetchOne(
            db.cachedStatement(sql: "SELECT 1 FROM moments WHERE task = ? AND type = ? AND time = ? AND text NOTNULL"),
            arguments: [row.number, event.type, known]
        ) == nil
    }

    private mutating func count(
        _ event: TaskEventReading,
        _ task: TaskRecord,
        _ measured: TaskRecord.Measured,
        received: Double?,
        started: Double?
    ) {
        accepted.events += 1
        let worker = event.isSent ? nil : event.hostname
        // What waits for its time does not wait for a worker.
        let waiting = event.subject == "started" && task.eta == nil ? received.map { event.timestamp - $0 } : nil
        let runtime = Self.runtime(of: event, started: started)
        series.count(event, name: task.name, worker: worker, runtime: runtime, waiting: waiting, usage: measured.usage)
        let time = series.time(of: event)
        if let runtime, let name = task.name, let worker {
            series.count(runtime: runtime, at: time, name: name, version: outcomes.appVersion(of: worker))
        }
        if let seconds = measured.queueTime {
            let start = event.isSent ? task.started ?? time : time
            series.count(queueTime: seconds, at: start, name: task.name, worker: worker ?? task.worker)
        }
        outcomes.count(event, name: task.name, at: time, isEncrypted: keys != nil)
        if let worker, let path = EventCounts.path(event.subject) {
            accepted.counts[worker, default: EventCounts()][keyPath: path] += 1
        }
    }

    private static func runtime(of event: TaskEventReading, started: Double?) -> Double? {
        switch event.subject {
        case "succeeded": event.seconds("runtime")
        case "failed" where !event.isStored: started.map { event.timestamp - $0 }
        default: nil
        }
    }

    // MARK: Rows

    private mutating func write(_ row: inout TaskRow, before: TaskRow?) throws {
        if let before {
            try row.update(before, db)
            states[before.record.state, default: 0] -= 1
        } else {
            try row.insert(db)
        }
        states[row.record.state, default: 0] += 1
        guard let number = row.number else { return }
        if before?.texts != row.texts { texts.append((number, before, row.texts)) }
        argumentIndex.note(row, before: before, keys: keys)
        if before?.foreignWorkflow == nil, let workflow = row.foreignWorkflow {
            try addToWorkflow(workflow, row.record.timestamp)
        }
    }

    private func addToWorkflow(_ root: String, _ time: Double) throws {
        try db.cachedStatement(
            sql: """
                INSERT INTO workflows (root, newest, tasks) VALUES (?, ?, 1)
                ON CONFLICT (root) DO UPDATE SET newest = max(newest, excluded.newest), tasks = tasks + 1
                """
        ).execute(arguments: [root, time])
    }

    private func has(_ event: TaskEventReading, _ number: Int64?, or moments: [TaskMoment]) throws -> Bool {
        if moments.contains(where: { $0.type == event.type && $0.time == event.timestamp }) { return true }
        if event.isCustom, TaskProgress(.map(event.fields)) != nil {
            let newest = try Double.fetchOne(
                db.cachedStatement(sql: "SELECT max(time) FROM moments WHERE task = ? AND type = ?"),
                arguments: [number, TaskMoment.progress]
            )
            return moments.last { $0.type == TaskMoment.progress }?.time ?? newest ?? 0 >= event.timestamp
        }
        let moment = TaskMoment(type: event.type, time: event.timestamp, worker: nil, text: nil)
        return try number.map { try has(moment, $0) } ?? false
    }

    private func has(_ moment: TaskMoment, _ number: Int64) throws -> Bool {
        try Bool.fetchOne(
            db.cachedStatement(sql: "SELECT 1 FROM moments WHERE task = ? AND type = ? AND time = ?"),
            arguments: [number, moment.type, moment.time]
        ) ?? false
    }

    private func write(_ moment: TaskMoment, _ number: Int64) throws {
        guard try !has(moment, number) else { return }
        if Self.singleMoments.contains(moment.type) {
            try db.cachedStatement(sql: "DELETE FROM moments WHERE task = ? AND type = ?").execute(
                arguments: [number, moment.type]
            )
        }
        let last = try Int.fetchOne(
            db.cachedStatement(sql: "SELECT max(number) FROM moments WHERE task = ?"),
            arguments: [number]
        )
        let next = (last ?? 0) + 1
        try db.cachedStatement(sql: "INSERT INTO moments VALUES (?, ?, ?, ?, ?, ?)").execute(
            arguments: [number, next, moment.type, moment.time, moment.worker, moment.text.map { keys?.encryptOnce($0) ?? $0 }]
        )
        guard next > Self.maxMoments else { return }
        // The other types are few, and retries depend on them.
        try db.cachedStatement(
            sql: """
                DELETE FROM moments WHERE task = ?1 AND type LIKE 'task-%' AND number <= (
                  SELECT number FROM moments WHERE task = ?1 ORDER BY number DESC LIMIT 1 OFFSET ?2
                )
                """
        ).execute(arguments: [number, Self.maxMoments])
    }
}

extension TaskEventReading {
    func with(_ fields: CeleryMap) -> TaskEventReading {
        var copy = self
        copy.fields = fields
        return copy
    }
}

extension EventCounts {
    package static func path(_ subject: String) -> (any WritableKeyPath<EventCounts, Int> & Sendable)? { paths[subject] }

    private static let paths: [String: any WritableKeyPath<EventCounts, Int> & Sendable] = [
        "received": \.received, "started": \.started, "succeeded": \.succeeded, "failed": \.failed,
        "retried": \.retried, "revoked": \.revoked, "rejected": \.rejected,
    ]
}
