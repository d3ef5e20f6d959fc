import CeleryProtocol
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres
import OrderedCollections

/// What one transaction changes: many processes, each by one row of events.
struct ProcessChanges {
    /// How a transition affects the polling of stored results.
    enum Polling: Int {
        case unchanged, begins, ends
    }

    /// The rows of `chard.process_events`, as one array for each column.
    private struct EventRows {
        var processes = ArrayText()
        var numbers = ArrayText()
        var events = ArrayText()
        var count = 0
    }

    /// The rows of `chard.process_messages`.
    private struct MessageRows {
        var ids = ArrayText()
        var texts = ArrayText()
        var count = 0
    }

    /// The columns of `chard.processes` that every transition writes.
    private struct StateColumns {
        private static let maxReasonLength = 500

        private var keys = ArrayText()
        private var statuses = ArrayText()
        private var ended = ArrayText()
        private var wakeTimes = ArrayText()
        private var reasons = ArrayText()
        private var eventNumbers = ArrayText()
        private var snapshotNumbers = ArrayText()
        private var snapshots = ArrayText()
        private var polling = ArrayText()
        private(set) var count = 0

        /// The parameters `$1` to `$9` of the statements `insert` and `update`.
        var values: [PostgresValue] {
            [keys, statuses, ended, wakeTimes, reasons, eventNumbers, snapshotNumbers, snapshots, polling].map(\.value)
        }

        mutating func append(_ process: StoredProcess, snapshot: [UInt8]?, polling: Polling, encryption: KeyRing?) {
            let state = process.state
            let reason = state.reason.map { String($0.prefix(Self.maxReasonLength)) }
            keys.append(process.key)
            statuses.append(state.status.rawValue)
            ended.append(state.ended)
            wakeTimes.append(state.due)
            reasons.append(reason.map { encryption?.encrypt($0) ?? $0 })
            eventNumbers.append(process.progress.events)
            snapshotNumbers.append(process.progress.snapshot)
            snapshots.append(json: snapshot.map { StoredJSON.encrypted($0, with: encryption) })
            self.polling.append(polling.rawValue)
            count += 1
        }
    }

    /// The columns of `chard.processes` that are written only when a row is inserted.
    private struct StartColumns {
        private var names = ArrayText()
        private var versions = ArrayText()
        private var projects = ArrayText()
        private var parents = ArrayText()
        private var replies = ArrayText()
        private var inputKeys = ArrayText()
        private var labels = ArrayText()

        /// The parameters `$10` to `$16` of the statement `insert`.
        var values: [PostgresValue] {
            [names, versions, projects, parents, replies, inputKeys, labels].map(\.value)
        }

        mutating func append(_ process: StoredProcess, inputKeys: String) {
            names.append(process.name)
            versions.append(process.version.description)
            projects.append(process.project)
            parents.append(process.state.parent?.process)
            replies.append(process.replies)
            self.inputKeys.append(inputKeys)
            labels.append(process.label)
        }
    }

    private var inserted = StateColumns()
    private var insertedStarts = StartColumns()
    private var updated = StateColumns()
    private var events = EventRows()
    private var messages = MessageRows()
    private var inputs = InputChanges()
    /// Rare updates of single processes.
    private var updates: [PostgresStatement] = []
    var approvals = ApprovalChanges()
    var requests: StoredRequestChanges
    /// The processes that use each artifact.
    private(set) var artifacts: [String: Set<String>] = [:]
    /// How many queued processes are admitted, by project.
    private var admitted: [String: Int] = [:]
    /// Milliseconds since 1970, by the database's clock.
    let now: Int

    private let encryption: KeyRing?

    init(now: Int, keys: KeyRing?) {
        self.now = now
        encryption = keys
        requests = StoredRequestChanges(keys: keys)
    }

    /// Adds a transition.
    ///
    /// - Parameter input: The process's input. It is evaluated only if the events have changed it.
    mutating func add(
        _ process: inout StoredProcess,
        _ events: [ProcessEvent],
        polling: Polling,
        input: @autoclosure () -> CeleryMap
    ) {
        let isNew = process.isNew
        let json = StoredJSON.bytes(.array(events.map(\.json)))
        let snapshot = process.advance(by: json.count, at: now)
        let hasNewInput = events.contains { $0.kind == .started || $0.kind == .corrected }
        let keys = hasNewInput ? indexKeys(of: input(), for: process) : nil

        if isNew {
            inserted.append(process, snapshot: snapshot, polling: polling, encryption: encryption)
            insertedStarts.append(process, inputKeys: keys ?? "{}")
        } else {
            updated.append(process, snapshot: snapshot, polling: polling, encryption: encryption)
            // This row had lost its start. The index of inputs needs its start time to agree with the state's.
            if events.first?.kind == .started { set("started = \(Self.time("$2::bigint"))", .int(now), of: process) }
        }
        if let keys { inputs.add(process.key, keys, started: process.state.started, isNew: isNew) }

        self.events.processes.append(process.key)
        self.events.numbers.append(process.progress.events)
        self.events.events.append(StoredJSON.encrypted(json, with: encryption))
        self.events.count += 1
        for event in events {
            if let artifact = event.artifact { artifacts[artifact, default: []].insert(process.key) }
        }
    }

    /// The index keys of an input, as a PostgreSQL array.
    private func indexKeys(of input: CeleryMap, for process: StoredProcess) -> String {
        ArrayText.text(InputKeys.of(input, of: process.name, in: process.project, keys: encryption))
    }

    mutating func setVersion(of process: StoredProcess) {
        set("version = $2", .text(process.version.description), of: process)
    }

    mutating func setCallers(_ callers: [ProcessCaller], of process: StoredProcess) {
        let json = StoredJSON.encrypted(StoredJSON.bytes(.array(callers.map(\.json))), with: encryption)
        set("callers = $2::json", .text(String(decoding: json, as: UTF8.self)), of: process)
    }

    /// Adds an update of one process's row. `assignment` refers to the value as `$2`.
    private mutating func set(_ assignment: String, _ value: PostgresValue, of process: StoredProcess) {
        let sql = "UPDATE chard.processes SET \(assignment) WHERE id = $1::uuid"
        updates.append(PostgresStatement(sql, [.text(process.key), value]))
    }

    mutating func countAdmission(in project: String) { admitted[project, default: 0] += 1 }

    mutating func add(_ message: ProcessMessage, id: Int) {
        messages.ids.append(id)
        messages.texts.append(StoredJSON.encrypted(StoredJSON.bytes(message.json), with: encryption))
        messages.count += 1
    }

    /// The statements that store all changes.
    ///
    /// - Parameter driver: The engine that sends the messages.
    func statements(driver: Int) -> [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if inserted.count > 0 {
            statements.append(PostgresStatement(Self.insert, inserted.values + insertedStarts.values + [.int(now)]))
        }
        if updated.count > 0 {
            statements.append(PostgresStatement(Self.update, updated.values + [.int(now)]))
        }
        if events.count > 0 {
            let values = [events.processes.value, events.numbers.value, events.events.value, .int(now)]
            statements.append(PostgresStatement(Self.insertEvents, values))
        }
        if messages.count > 0 {
            statements.append(
                PostgresStatement(Self.insertMessages, [messages.ids.value, .int(driver), messages.texts.value])
            )
        }
        if !admitted.isEmpty { statements.append(ProcessEngine.countStarts(admitted, now: now)) }
        return statements + updates + approvals.statements(now: now) + requests.statements + inputs.statements
    }

    /// SQL that converts an expression in milliseconds since 1970 to a timestamp.
    static func time(_ milliseconds: String) -> String { "to_timestamp(\(milliseconds) / 1000.0)" }

    private static let firstPoll = "now() + interval '\(ProcessEngine.firstPoll)'"

    private static let insert = """
        INSERT INTO chard.processes (id, status, ended, wake_at, reason, events, snapshot, state, poll_at, name, version,
          project, parent, replies, keys, label, started, changed)
        SELECT id, status, \(time("ended")), \(time("wake")), reason, events, snapshot, state,
          CASE polling WHEN \(Polling.begins.rawValue) THEN \(firstPoll) END, name, version, project, parent, replies,
          keys::bigint[], label, \(time("$17::bigint")), \(time("$17::bigint"))
        FROM unnest($1::uuid[], $2::text[], $3::bigint[], $4::bigint[], $5::text[], $6::int[], $7::int[], $8::json[],
          $9::int[], $10::text[], $11::text[], $12::text[], $13::uuid[], $14::boolean[], $15::text[], $16::text[])
          AS r (id, status, ended, wake, reason, events, snapshot, state, polling, name, version, project, parent,
            replies, keys, label)
        """

    /// Updates the rows of processes. `poll_at` usually keeps its value, so that a row is updated in place.
    static let update = """
        UPDATE chard.processes p SET status = r.status, ended = \(time("r.ended")), wake_at = \(time("r.wake")),
          reason = r.reason, events = r.events, snapshot = r.snapshot, state = coalesce(r.state, p.state),
          changed = \(time("$10::bigint")), poll_at = CASE r.polling
            WHEN \(Polling.begins.rawValue) THEN least(p.poll_at, \(firstPoll))
            WHEN \(Polling.unchanged.rawValue) THEN p.poll_at END
        FROM unnest(\(BatchPlan.keys()), $2::text[], $3::bigint[], $4::bigint[], $5::text[], $6::int[], $7::int[],
          $8::json[], $9::int[]) AS r (id, status, ended, wake, reason, events, snapshot, state, polling)
        WHERE \(BatchPlan.lookup("p.id", "r.id"))
        """

    private static let insertEvents = """
        INSERT INTO chard.process_events (process, number, time, events)
        SELECT r.process, r.number, \(time("$4::bigint")), r.events
        FROM unnest($1::uuid[], $2::int[], $3::json[]) AS r (process, number, events)
        """

    private static let insertMessages = """
        INSERT INTO chard.process_messages (id, driver, message)
        SELECT r.id, $2::int, r.message FROM unnest($1::bigint[], $3::json[]) AS r (id, message)
        """
}
