import CeleryWorker
import Foundation

extension Celery {
    /// Does what changes something, and tells the monitors who did it and what came of it, for their audit logs.
    ///
    /// - Parameters:
    ///   - action: As the monitor calls it.
    ///   - outcome: In a few words.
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
                Deed(who: Self.user, action: action, subject: subject, details: details, outcome: outcome(value))
            )
            return value
        } catch {
            let text = "\(error)"
            await told(
                Deed(who: Self.user, action: action, subject: subject, details: details, outcome: text, isError: true)
            )
            throw error
        }
    }

    /// What was done counts also when nobody can be told: who has no monitor often has no Redis either.
    func told(_ deed: Deed) async { try? await tell(deed) }

    static var user: String { "\(NSUserName())@\(ProcessInfo.processInfo.hostName)" }
}
