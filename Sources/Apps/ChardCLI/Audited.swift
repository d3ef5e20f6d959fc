import CeleryWorker
import ChardServices
import Foundation

extension Celery {
    /// Runs a change, and reports its user and outcome to the monitors' audit logs.
    ///
    /// - Parameters:
    ///   - action: The monitor's name for the action.
    ///   - outcome: A short summary of the result.
    func audited<Value>(
        _ action: String,
        _ subject: String,
        details: String = "",
        outcome: (Value) -> String = { _ in "done" },
        _ work: () async throws -> Value
    ) async throws -> Value {
        do {
            let value = try await work()
            await told(
                AuditRecord(who: Self.user, action: action, subject: subject, details: details, outcome: outcome(value))
            )
            return value
        } catch {
            let text = "\(error)"
            await told(
                AuditRecord(
                    who: Self.user,
                    action: action,
                    subject: subject,
                    details: details,
                    outcome: text,
                    isError: true
                )
            )
            throw error
        }
    }

    /// A failure to report is ignored, because a setup without a monitor often has no Redis.
    func told(_ deed: AuditRecord) async { try? await audit(deed) }

    static var user: String { "\(NSUserName())@\(ProcessInfo.processInfo.hostName)" }
}
