import ChardClient
import ChardStores

/// The steps of `once` in memory.
///
/// Runs follow each other in a test, so a step that has begun and not ended belongs to a dead run.
struct MemoryOnce: OnceLedger {
    enum Entry {
        case begun(token: String)
        case done([UInt8])
    }

    /// The steps by their owners and names. It finds a step as `OnceScripts` does, including under the keys of earlier
    /// releases.
    struct Steps {
        private struct StoredStep {
            var entry: Entry
            /// For a step that is stored under a former key, the own key of the owner that has adopted it.
            var adopter: [UInt8]?
        }

        private var entries: [[UInt8]: StoredStep] = [:]

        subscript(step: OnceStep) -> Entry? {
            get { entries[storageKey(of: step)]?.entry }
            set {
                let key = storageKey(of: step)
                guard let newValue else {
                    entries[key] = nil
                    return
                }

                if entries[key] != nil {
                    entries[key]?.entry = newValue
                } else {
                    let ownKey = Self.key(step.owner, step)
                    entries[key] = StoredStep(entry: newValue, adopter: key == ownKey ? nil : ownKey)
                }
            }
        }

        /// Returns the key under which a step is stored, or is to be stored.
        private func storageKey(of step: OnceStep) -> [UInt8] {
            let ownKey = Self.key(step.owner, step)
            guard entries[ownKey] == nil else { return ownKey }

            let ownerlessKey = Self.key(StepOwner(), step)
            let adopter = entries[ownerlessKey]?.adopter
            if adopter == ownKey { return ownerlessKey }

            // Earlier releases passed no headers on, so they stored an inherited owner's step under another key.
            guard let formerOwner = step.owner.former else { return ownKey }
            let formerKey = Self.key(formerOwner, step)
            let usesFormerKey = formerKey == ownerlessKey ? adopter == nil : entries[formerKey] != nil
            return usesFormerKey ? formerKey : ownKey
        }

        private static func key(_ owner: StepOwner, _ step: OnceStep) -> [UInt8] {
            (owner.identity ?? []) + [0] + step.name.utf8
        }
    }

    let results: MemoryResults

    func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState {
        try await results.perform { state, _ in
            switch state.steps[step] {
            case .done(let result): return .done(result)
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
            if case .done(let firstResult) = state.steps[step] { return firstResult }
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
