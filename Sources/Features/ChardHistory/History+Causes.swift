import CeleryProtocol
import ChardMonitorModel
import GRDB

/// Queries that find which failure caused another.
extension History {
    /// The task whose failure was copied to this one, which only the result backend knows.
    ///
    /// A worker stores a task's error for the rest of its chain too, just before it reports the failure.
    package func origin(ofFailure task: TaskRecord) async throws -> TaskRecord? {
        guard task.state == "FAILURE", task.worker == nil, let time = task.failed else { return nil }
        return try await failures(around: time).first { other in
            guard other.id != task.id, other.exception != nil else { return false }
            return other.exception == task.exception || (task.traceback != nil && other.traceback == task.traceback)
        }
    }

    /// The tasks from which a stored error may be copied: the member that a chord's error names, and those that failed
    /// with the same type at that time.
    package func possibleOrigins(of exception: ExceptionRecord, at time: Double) async throws -> [TaskRecord] {
        if let member = ChordErrorText.member(in: exception.pythonString) {
            return try await task(member.id).map { [$0] } ?? []
        }
        return try await failures(around: time).filter { $0.exception?.hasPrefix("\(exception.className)(") == true }
    }

    /// The tasks that failed within a second or two of `time`, the nearest first.
    private func failures(around time: Double) async throws -> [TaskRecord] {
        try await database.read { db in
            try String.fetchAll(
                db,
                sql: """
                    SELECT id FROM tasks INDEXED BY tasks_state_timestamp
                    WHERE state = 'FAILURE' AND timestamp BETWEEN ? AND ? ORDER BY abs(timestamp - ?) LIMIT 50
                    """,
                arguments: [time - 1, time + 2, time]
            ).compactMap { try EventBatch.row($0, db)?.record }
        }
    }
}
