import CeleryProtocol
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres

/// A process as lists have it.
package struct ProcessSummary: Sendable {
    /// The row key, a UUID.
    package var id: String
    /// The ID that the user gave, or the key.
    package var displayID: String
    package var name: String
    package var version: String
    package var project: String?
    /// The process that it is a part of.
    package var parent: String?
    package var status: ProcessState.Status
    package var started: Timestamp
    /// When anything last happened.
    package var changed: Timestamp
    package var ended: Timestamp?
    /// Why it fails, or is stuck.
    package var reason: String?
    /// Set only by `ProcessEngine.withApprovals`.
    package var needsApproval = false

    static let columns = """
        id::text, name, version, project, parent::text, status, reason, (extract(epoch FROM started) * 1000000)::bigint,
          (extract(epoch FROM changed) * 1000000)::bigint, (extract(epoch FROM ended) * 1000000)::bigint, label
        """
    /// How many there are.
    static let width = 11

    init(_ row: PostgresRow) throws {
        (id, name, version) = (try row.text(0), try row.text(1), try row.text(2))
        (project, parent) = (try row.nullableText(3), try row.nullableText(4))
        reason = try row.nullableText(6).map(Ciphertext.revealed)
        displayID = try row.nullableText(10) ?? id
        status = ProcessState.Status(rawValue: try row.text(5)) ?? .stuck
        (started, changed, ended) = (try row.time(7), try row.time(8), try row.nullableTime(9))
    }
}

/// Which processes a list has; what is nil or empty leaves none out.
package struct ProcessFilter: Sendable {
    package var name: String?
    /// Any of these names.
    package var names: [String] = []
    package var version: String?
    package var project: String?
    package var statuses: Set<ProcessState.Status> = []
    package var startedAfter: Timestamp?
    package var startedBefore: Timestamp?
    /// The processes that were started by this one.
    package var parent: String?
    /// What their input says: all of it.
    package var inputs: [InputCondition] = []

    package init() {}
}

/// All that is known of one process.
package struct ProcessDetails: Sendable {
    /// What one transition has changed.
    package struct Change: Sendable {
        package var number: Int
        package var time: Timestamp
        package var events: [ProcessEvent]
    }

    package var summary: ProcessSummary
    package var definition: ProcessDefinition
    /// Its steps with their times, results and errors.
    package var state: ProcessState
    /// What has happened, the first at the beginning.
    package var changes: [Change]

    /// The id of the task, or of the process, that a job has called last; nil before that.
    package func called(_ job: Job) -> String? {
        let call = state[job].call
        return call > 0 ? ProcessID.of(call: call, by: summary.id) : nil
    }
}

/// A decision that somebody waits for.
package struct WaitingApproval: Sendable {
    package var process: ProcessSummary
    package var step: String
    /// Who may decide; nil: anybody.
    package var role: String?
    package var since: Timestamp
    package var until: Timestamp?
}
