import ChardDurableProcesses
import ChardPostgres

/// An approval step that waits for a decision.
struct OpenApproval: Hashable {
    let step: String
    let role: String?
    /// When the approval times out, in milliseconds since 1970.
    let until: Int?
    /// When the approval began, which distinguishes it from an earlier one of the same step.
    let began: Int?

    /// The approvals that a process waits for.
    static func all(in state: ProcessState, _ definition: ProcessDefinition) -> [OpenApproval] {
        guard !state.status.isOver else { return [] }
        return definition.steps.compactMap { step in
            guard case .approval(let role) = step.work else { return nil }
            guard let job = state.steps[step.name]?.job, job.status == .running else { return nil }
            guard state.outcome == nil || step.isFinally else { return nil }
            return OpenApproval(step: step.name, role: role, until: job.due, began: job.began)
        }
    }
}

/// What one transaction changes in `chard.process_approvals`.
struct ApprovalChanges {
    /// The rows to insert, as one array for each column.
    private struct OpenedRows {
        var processes = ArrayText()
        var steps = ArrayText()
        var roles = ArrayText()
        var until = ArrayText()
        var count = 0
    }

    /// The primary keys of the rows to delete.
    private struct ClosedRows {
        var processes = ArrayText()
        var steps = ArrayText()
        var count = 0
    }

    private var opened = OpenedRows()
    private var closed = ClosedRows()

    /// Records how a transition has changed the open approvals of a process.
    mutating func add(_ process: String, from before: [OpenApproval], to after: [OpenApproval]) {
        for approval in before where !after.contains(approval) {
            closed.processes.append(process)
            closed.steps.append(approval.step)
            closed.count += 1
        }
        for approval in after where !before.contains(approval) {
            opened.processes.append(process)
            opened.steps.append(approval.step)
            opened.roles.append(approval.role)
            opened.until.append(approval.until)
            opened.count += 1
        }
    }

    func statements(now: Int) -> [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if closed.count > 0 {
            statements.append(PostgresStatement(Self.delete, [closed.processes.value, closed.steps.value]))
        }
        if opened.count > 0 {
            let values = [opened.processes, opened.steps, opened.roles, opened.until].map(\.value)
            statements.append(PostgresStatement(Self.insert, values + [.int(now)]))
        }
        return statements
    }

    private static let insert = """
        INSERT INTO chard.process_approvals (process, step, role, until, since)
        SELECT r.process, r.step, r.role, \(ProcessChanges.time("r.until")), \(ProcessChanges.time("$5::bigint"))
        FROM unnest($1::uuid[], $2::text[], $3::text[], $4::bigint[]) AS r (process, step, role, until)
        ON CONFLICT (process, step) DO UPDATE SET role = excluded.role, until = excluded.until, since = excluded.since
        """

    private static let delete = """
        DELETE FROM chard.process_approvals a USING unnest($1::uuid[], $2::text[]) AS r (process, step)
        WHERE a.process = r.process AND a.step = r.step
        """
}
