import CeleryProtocol
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres

/// A process as a row of a list.
package struct ProcessSummary: Sendable {
    /// The row key, a UUID.
    package var id: String
    /// The ID that the user gave, or the key.
    package var displayID: String
    package var name: String
    package var version: String
    package var project: String?
    /// The key of the parent, if this is a subprocess.
    package var parent: String?
    package var status: ProcessState.Status
    package var started: Timestamp
    /// The time of its last event.
    package var changed: Timestamp
    package var ended: Timestamp?
    /// Why the process fails, or is stuck.
    package var reason: String?
    /// Whether the process waits for an approval. Only `ProcessEngine.withApprovals` sets it.
    package var needsApproval = false

    /// The columns of `chard.processes` that `init(_:)` reads.
    static let columns = """
        id::text, name, version, project, parent::text, status, reason, (extract(epoch FROM started) * 1000000)::bigint,
          (extract(epoch FROM changed) * 1000000)::bigint, (extract(epoch FROM ended) * 1000000)::bigint, label
        """
    /// The number of columns.
    static let columnCount = 11

    init(_ row: PostgresRow) throws {
        id = try row.text(0)
        name = try row.text(1)
        version = try row.text(2)
        project = try row.nullableText(3)
        parent = try row.nullableText(4)
        reason = try row.nullableText(6).map(Ciphertext.revealed)
        displayID = try row.nullableText(10) ?? id
        status = ProcessState.Status(rawValue: try row.text(5)) ?? .stuck
        started = try row.time(7)
        changed = try row.time(8)
        ended = try row.nullableTime(9)
    }
}

/// Selects the processes of a list. A nil or empty field matches all.
package struct ProcessFilter: Sendable {
    package var name: String?
    /// Selects processes with any of these names.
    package var names: [String] = []
    package var version: String?
    package var project: String?
    package var statuses: Set<ProcessState.Status> = []
    package var startedAfter: Timestamp?
    package var startedBefore: Timestamp?
    /// Selects the subprocesses of this process.
    package var parent: String?
    /// Conditions on the input, all of which must hold.
    package var inputs: [InputCondition] = []

    package init() {}
}

/// A process with its state and history.
package struct ProcessDetails: Sendable {
    /// What one transition has changed.
    package struct Change: Sendable {
        package var number: Int
        package var time: Timestamp
        package var events: [ProcessEvent]
    }

    package var summary: ProcessSummary
    package var definition: ProcessDefinition
    /// The state, which has the steps with their times, results and errors.
    package var state: ProcessState
    /// The history, oldest first.
    package var changes: [Change]

    /// The ID of a job's latest task or subprocess, or nil before its first call.
    package func called(_ job: Job) -> String? {
        let call = state[job].call
        return call > 0 ? ProcessID.of(call: call, by: summary.id) : nil
    }
}

/// A pending approval.
package struct WaitingApproval: Sendable {
    package var process: ProcessSummary
    package var step: String
    /// The role that may decide, or nil if any operator may.
    package var role: String?
    package var since: Timestamp
    /// When the approval times out.
    package var until: Timestamp?
}
