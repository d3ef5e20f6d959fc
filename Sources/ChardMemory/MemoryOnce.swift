import ChardClient

/// Runs follow each other in a test, so a step that has begun and not ended belongs to a dead run.
struct MemoryOnce: OnceLedger {
    let results: MemoryResults

    func begin(_ step: OnceStep, takesOver: Bool) async throws -> OnceState {
        try await results.perform { state, _ in
            switch state.steps[step.name] {
            case .some(.some(let answer)): return .done(answer)
            case .some(.none) where !takesOver: return .inDoubt
            default:
                state.steps[step.name] = .some(nil)
                return .mayRun
            }
        }
    }

    func renew(_ step: OnceStep) {}

    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8] {
        try await results.perform { state, _ in
            let first = (state.steps[step.name] ?? nil) ?? answer
            state.steps[step.name] = first
            return first
        }
    }

    func leave(_ step: OnceStep) async throws {
        try await results.perform { state, _ in _ = state.steps.removeValue(forKey: step.name) }
    }

    func doubt(_ step: OnceStep) {}
}
