import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres
import OrderedCollections

/// What one transaction changes: many processes, each by one row of events.
struct ProcessChanges {
    private var new = Columns()
    private var old = Columns()
    private var events = (processes: ArrayText(), numbers: ArrayText(), events: ArrayText(), count: 0)
    private var messages = (ids: ArrayText(), texts: ArrayText(), count: 0)
    private var opened = (processes: ArrayText(), steps: ArrayText(), roles: ArrayText(), until: ArrayText(), count: 0)
    private var closed = (processes: ArrayText(), steps: ArrayText(), count: 0)
    private var inputs = InputChanges()
    /// By artifact, the processes that use it from now on.
    private(set) var artifacts: [String: Set<String>] = [:]
    /// By project, how many of those that waited begin.
    private var begun: [String: Int] = [:]
    /// Milliseconds since 1970, by the database's clock.
    let now: Int

    init(now: Int) { self.now = now }

    var isEmpty: Bool { events.count + messages.count == 0 }

    private struct Columns {
        var arrays = [ArrayText](repeating: ArrayText(), count: 14)
        var count = 0

        /// - Parameter text: The state, when it is to be stored.
        mutating func append(_ process: StoredProcess, _ text: [UInt8]?) {
            let state = process.state
            arrays[0].append(process.id)
            arrays[1].append(state.status.rawValue)
            arrays[2].append(state.ended)
            arrays[3].append(state.due)
            arrays[4].append(state.reason.map { String($0.prefix(500)) })
            arrays[5].append(process.events)
            arrays[6].append(process.snapshot)
            if let text { arrays[7].append(text) } else { arrays[7].append(String?.none) }
            count += 1
        }

        mutating func appendConstants(_ process: StoredProcess, _ keys: String) {
            arrays[8].append(process.name)
            arrays[9].append(process.version.description)
            arrays[10].append(process.project)
            arrays[11].append(process.state.parent?.process)
            arrays[12].append(process.replies)
            arrays[13].append(keys)
        }
    }

    /// Adds a transition.
    ///
    /// - Parameter input: What the process was started with; asked for only when that is new.
    mutating func add(_ process: inout StoredProcess, _ events: [ProcessEvent], input: @autoclosure () -> CeleryMap) {
        let isNew = process.isNew
        let text = process.advance()
        let isOther = isNew || events.contains { $0.kind == .corrected }
        let keys = isOther ? ArrayText.text(InputKeys.of(input(), of: process.name, in: process.project)) : nil
        if isNew {
            new.append(process, text)
            new.appendConstants(process, keys ?? "{}")
        } else {
            old.append(process, text)
        }
        if let keys { inputs.add(process.id, keys, started: process.state.started, isNew: isNew) }
        self.events.processes.append(process.id)
        self.events.numbers.append(process.events)
        self.events.events.append(JSONWriter.bytes(.array(events.map(\.json))))
        self.events.count += 1
    }

    mutating func countOne(of project: String) { begun[project, default: 0] += 1 }

    mutating func use(_ artifact: String, by process: String) {
        artifacts[artifact, default: []].insert(process)
    }

    mutating func add(_ message: ProcessMessage, id: Int) {
        messages.ids.append(id)
        messages.texts.append(JSONWriter.bytes(message.json))
        messages.count += 1
    }

    /// Notes which decisions are waited for, where that has changed.
    mutating func add(
        _ process: String,
        _ definition: ProcessDefinition,
        from before: ProcessState,
        to after: ProcessState
    ) {
        for step in definition.steps {
            guard case .approval(let role) = step.work else { continue }
            let (was, waits) = (before.waits(for: step.name), after.waits(for: step.name))
            if waits, !was {
                opened.processes.append(process)
                opened.steps.append(step.name)
                opened.roles.append(role)
                opened.until.append(after.steps[step.name]?.job.due)
                opened.count += 1
            } else if was, !waits {
                closed.processes.append(process)
                closed.steps.append(step.name)
                closed.count += 1
            }
        }
    }

    /// - Parameter driver: Who sends the messages.
    func statements(driver: Int) -> [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if new.count > 0 { statements.append(PostgresStatement(Self.insert, new.arrays.map(\.value) + [.int(now)])) }
        if old.count > 0 {
            statements.append(PostgresStatement(Self.update, old.arrays.prefix(8).map(\.value) + [.int(now)]))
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
        if closed.count > 0 {
            statements.append(PostgresStatement(Self.deleteApprovals, [closed.processes.value, closed.steps.value]))
        }
        if opened.count > 0 {
            let values = [
                opened.processes.value, opened.steps.value, opened.roles.value, opened.until.value, .int(now),
            ]
            statements.append(PostgresStatement(Self.insertApprovals, values))
        }
        if !begun.isEmpty { statements.append(ProcessEngine.counting(begun, now: now)) }
        return statements + inputs.statements
    }

    private static func time(_ column: String) -> String { "to_timestamp(\(column) / 1000.0)" }

    private static let insert = """
        INSERT INTO chard.processes (id, status, ended, wake_at, reason, events, snapshot, state, name, version, project, parent,
          replies, keys, started, changed)
        SELECT id, status, \(time("ended")), \(time("wake")), reason, events, snapshot, state, name, version, project, parent,
          replies, keys::bigint[], \(time("$15::bigint")), \(time("$15::bigint"))
        FROM unnest($1::uuid[], $2::text[], $3::bigint[], $4::bigint[], $5::text[], $6::int[], $7::int[], $8::json[], $9::text[],
          $10::text[], $11::text[], $12::uuid[], $13::boolean[], $14::text[])
          AS r (id, status, ended, wake, reason, events, snapshot, state, name, version, project, parent, replies, keys)
        """

    private static let update = """
        UPDATE chard.processes p SET status = r.status, ended = \(time("r.ended")), wake_at = \(time("r.wake")), reason = r.reason,
          events = r.events, snapshot = r.snapshot, state = coalesce(r.state, p.state), changed = \(time("$9::bigint"))
        FROM unnest($1::uuid[], $2::text[], $3::bigint[], $4::bigint[], $5::text[], $6::int[], $7::int[], $8::json[])
          AS r (id, status, ended, wake, reason, events, snapshot, state)
        WHERE p.id = r.id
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

    private static let insertApprovals = """
        INSERT INTO chard.process_approvals (process, step, role, until, since)
        SELECT r.process, r.step, r.role, \(time("r.until")), \(time("$5::bigint"))
        FROM unnest($1::uuid[], $2::text[], $3::text[], $4::bigint[]) AS r (process, step, role, until)
        """

    private static let deleteApprovals = """
        DELETE FROM chard.process_approvals a USING unnest($1::uuid[], $2::text[]) AS r (process, step)
        WHERE a.process = r.process AND a.step = r.step
        """
}

extension ProcessState {
    fileprivate func waits(for approval: String) -> Bool {
        steps[approval]?.job.status == .running && outcome == nil && !status.isOver
    }
}
