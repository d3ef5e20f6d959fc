import ChardClient
import ChardStores

/// Runs follow each other in a test, so a step that has begun and not ended belongs to a dead run.
struct MemoryOnce: OnceLedger {
    enum Entry {
        case begun(token: String)
        case done([UInt8])
    }

    let results: MemoryResults

    func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState {
        try await results.perform { state, _ in
            switch state.steps[Self.key(step)] {
            case .done(let answer): return .done(answer)
            case .begun(let holder) where holder != token: return .inDoubt(token: holder)
            default:
                state.steps[Self.key(step)] = .begun(token: step.token)
                return .mayRun
            }
        }
    }

    func renew(_ step: OnceStep) {}

    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8] {
        try await results.perform { state, _ in
            if case .done(let first) = state.steps[Self.key(step)] { return first }
            state.steps[Self.key(step)] = .done(answer)
            return answer
        }
    }

    func leave(_ step: OnceStep) async throws {
        try await results.perform { state, _ in
            if case .begun(step.token) = state.steps[Self.key(step)] { state.steps[Self.key(step)] = nil }
        }
    }

    func doubt(_ step: OnceStep, reason: String) {}

    func remember(_ owner: StepOwner, ofTask id: String, for lifetime: Duration) {}

    private static func key(_ step: OnceStep) -> [UInt8] { (step.owner.identity ?? []) + [0] + step.name.utf8 }
}
