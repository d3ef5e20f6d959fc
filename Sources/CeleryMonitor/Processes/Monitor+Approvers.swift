import ChardDurableProcesses
import HTTPTypes
import Hummingbird
import ProcessEngine

extension Monitor {
    /// Whether somebody may decide for a role; nil: the step names none.
    func mayDecide(_ identity: Identity, for role: String?) -> Bool {
        !settings.isReadOnly && settings.access.approvers.objection(to: identity, for: role) == nil
    }

    /// - Throws: `HTTPError` 403 when the step is a decision that others take.
    func expectApprover(_ identity: Identity, of step: String, in process: String) async throws {
        let found = try await asking { engine -> StepDefinition? in
            guard let summary = try await engine.summary(of: process), let version = SemanticVersion(summary.version),
                let (definition, _) = try await engine.definition(summary.name, version)
            else { return nil }
            return definition[step]
        }
        // What is not there is refused by the process itself.
        let role: String? = if case .approval(let role) = found?.work { role } else { nil }
        guard let objection = settings.access.approvers.objection(to: identity, for: role) else { return }
        throw HTTPError(.forbidden, message: objection)
    }
}
