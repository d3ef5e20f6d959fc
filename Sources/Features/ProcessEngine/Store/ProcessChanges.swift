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

    private var new = Columns()
    private var old = Columns()
    private var events = (processes: ArrayText(), numbers: ArrayText(), events: ArrayText(), count: 0)
    private var messages = (ids: ArrayText(), texts: ArrayText(), count: 0)
    private var inputs = InputChanges()
    /// Rare updates of single processes.
    private var updates: [PostgresStatement] = []
    var approvals = ApprovalChanges()
    var requests: StoredRequestChanges
    /// By artifact, the processes that use it.
    private(set) var artifacts: [String: Set<String>] = [:]
    /// By project, how many queued processes are admitted.
    private var admitted: [String: Int] = [:]
    /// Milliseconds since 1970, by the database's clock.
    let now: Int

    private let encryption: KeyRing?

    init(now: Int, keys: KeyRing?) {
        self.now = now
        encryption = keys
        requests = StoredRequestChanges(keys: keys)
    }

    private struct Columns {
        static let changing = 9

        var arrays = [ArrayText](repeating: ArrayText(), count: 16)
        var count = 0

        mutating func append(_ process: StoredProcess, snapshot: [UInt8]?, _ polling: Polling, _ keys: KeyRing?) {
            let state = process.state
            arrays[0].append(process.key)
            arrays[1].append(state.status.rawValue)
            arrays[2].append(state.ended)
            arrays[3].append(state.due)
            arrays[4].append(state.reason.map { String($0.prefix(500)) }.map { keys?.encrypt($0) ?? $0 })
            arrays[5].append(process.progress.events)
            arrays[6].append(process.progress.snapshot)
            arrays[7].append(json: snapshot.map { StoredJSON.encrypted($0, with: keys) })
            arrays[8].append(polling.rawValue)
            count += 1
        }

        mutating func appendConstants(_ process: StoredProcess, _ keys: String) {
            arrays[9].append(process.name)
            arrays[10].append(process.version.description)
            arrays[11].append(process.project)
            arrays[12].append(process.state.parent?.process)
            arrays[13].append(process.replies)
            arrays[14].append(keys)
            arrays[15].append(process.label)
        }
    }

    /// Adds a transition.
    ///
    /// - Parameter input: Evaluated only if the events have changed it.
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
        let keys =
            hasNewInput
            ? ArrayText.text(InputKeys.of(input(), of: process.name, in: process.project, keys: encryption)) : nil
        if isNew {
            new.append(process, snapshot: snapshot, polling, encryption)
            new.appendConstants(process, keys ?? "{}")
        } else {
            old.append(process, snapshot: snapshot, polling, encryption)
            // A row that had lost its start. The index of inputs needs both times to agree.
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

    mutating func setVersion(of process: StoredProcess) {
        set("version = $2", .text(process.version.description), of: process)
    }

    mutating func setCallers(_ callers: [ProcessCaller], of process: StoredProcess) {
        let json = StoredJSON.encrypted(StoredJSON.bytes(.array(callers.map(\.json))), with: encryption)
        set("callers = $2::json", .text(String(decoding: json, as: UTF8.self)), of: process)
    }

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

    /// - Parameter driver: The engine that sends the messages.
    func statements(driver: Int) -> [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if new.count > 0 { statements.append(PostgresStatement(Self.insert, new.arrays.map(\.value) + [.int(now)])) }
        if old.count > 0 {
            let values = old.arrays.prefix(Columns.changing).map(\.value) + [.int(now)]
            statements.append(PostgresStatement(Self.update, values))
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
        if !admitted.isEmpty { statements.append(ProcessEngine.counting(admitted, now: now)) }
        return statements + updates + approvals.statements(now: now) + requests.statements + inputs.statements
    }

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

    /// `poll_at` usually keeps its value, so that the row is updated in place.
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
