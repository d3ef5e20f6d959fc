import ChardClient
import ChardStores

/// Runs follow each other in a test, so a step that has begun and not ended belongs to a dead run.
struct MemoryOnce: OnceLedger {
    enum Entry {
        case begun(token: String)
        case done([UInt8])
    }

    /// Finds a step as `OnceScripts` does.
    struct Steps {
        private var entries: [[UInt8]: (entry: Entry, heir: [UInt8]?)] = [:]

        subscript(step: OnceStep) -> Entry? {
            get { entries[place(step)]?.entry }
            set {
                let key = place(step)
                let own = Self.key(step.owner, step)
                let heir = if let stored = entries[key] { stored.heir } else { key == own ? nil : own }
                entries[key] = newValue.map { ($0, heir) }
            }
        }

        private func place(_ step: OnceStep) -> [UInt8] {
            let own = Self.key(step.owner, step)
            let shared = Self.key(StepOwner(), step)
            guard entries[own] == nil else { return own }
            let heir = entries[shared]?.heir
            if heir == own { return shared }
            guard let former = step.owner.former.map({ Self.key($0, step) }) else { return own }
            return (former == shared ? heir == nil : entries[former] != nil) ? former : own
        }

        private static func key(_ owner: StepOwner, _ step: OnceStep) -> [UInt8] {
            (owner.identity ?? []) + [0] + step.name.utf8
        }
    }

    let results: MemoryResults

    func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState {
        try await results.perform { state, _ in
            switch state.steps[step] {
            case .done(let answer): return .done(answer)
            case .begun(let holder) where holder != token: return .inDoubt(token: holder)
            default:
                state.steps[step] = .begun(token: step.token)
                return .mayRun
            }
        }
    }

    func renew(_ step: OnceStep) {}

    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8] {
        try await results.perform { state, _ in
            if case .done(let first) = state.steps[step] { return first }
            state.steps[step] = .done(answer)
            return answer
        }
    }

    func leave(_ step: OnceStep) async throws {
        try await results.perform { state, _ in
            if case .begun(step.token) = state.steps[step] { state.steps[step] = nil }
        }
    }

    func doubt(_ step: OnceStep, reason: String) {}

    func remember(_ owner: StepOwner, ofTask id: String, for lifetime: Duration) {}
}
