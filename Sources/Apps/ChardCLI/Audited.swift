import CeleryWorker
import ChardServices
import Foundation

extension Celery {
    /// Runs a change, and reports its user and outcome to the monitors' audit logs.
    ///
    /// - Parameters:
    ///   - subject: What the action applies to, such as a queue's name.
    ///   - details: Further information for the log entry.
    ///   - action: The monitor's name for the action.
    ///   - outcome: Summarizes the result for the log entry.
    ///   - work: Makes the change.
    func audited<Value>(
        _ action: String,
        _ subject: String,
        details: String = "",
        outcome: (Value) -> String = { _ in "done" },
        _ work: () async throws -> Value
    ) async throws -> Value {
        func report(_ outcome: String, isError: Bool) async {
            let record = AuditRecord(
                who: Self.user,
                action: action,
                subject: subject,
                details: details,
                outcome: outcome,
                isError: isError
            )
            await told(record)
        }

        do {
            let value = try await work()
            await report(outcome(value), isError: false)
            return value
        } catch {
            await report("\(error)", isError: true)
            throw error
        }
    }

    /// Sends a record to the monitors' audit logs. A failure is ignored, because a setup without a monitor often has no
    /// Redis.
    func told(_ record: AuditRecord) async { try? await audit(record) }

    /// The operator's name in audit logs.
    static var user: String { "\(NSUserName())@\(ProcessInfo.processInfo.hostName)" }
}
