import ChardDurableProcesses
import HTTPTypes
import Hummingbird

extension Monitor {
    /// Whether a user may approve for a role. The role is nil if the step names none.
    func mayDecide(_ identity: Identity, for role: String?) -> Bool {
        !settings.isReadOnly && settings.access.approvers.denial(of: identity, for: role) == nil
    }

    /// - Throws: `HTTPError` 403 if the step is an approval that belongs to others.
    func expectApprover(_ identity: Identity, of step: String, in process: String) async throws {
        let (_, definition) = try await definition(of: process)
        // The process itself rejects an unknown step.
        let role: String? = if case .approval(let role) = definition[step]?.work { role } else { nil }
        guard let denial = settings.access.approvers.denial(of: identity, for: role) else { return }
        throw HTTPError(.forbidden, message: denial)
    }
}
