import Synchronization

/// The answer to a question that many ask: good for a while, and while it is being found out, all wait for the same one.
package final class Remembered<Value: Sendable>: Sendable {
    private struct State {
        var value: Value?
        /// When it came.
        var time: ContinuousClock.Instant?
        var question: Task<Value, any Error>?
    }

    private let state = Mutex(State())

    package init() {}

    /// The answer, found out by `ask` when there is none that is younger than `age`. An error is remembered by nobody.
    package func value(age: Duration, _ ask: @escaping @Sendable () async throws -> Value) async throws -> Value {
        switch look(age, ask) {
        case .known(let value): value
        case .asked(let question): try await question.value
        }
    }

    /// As `value`, but an answer that is a little too old is given at once, and a new one found out meanwhile.
    package func recent(
        age: Duration,
        atMost: Duration,
        _ ask: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let known = state.withLock { state in state.time.flatMap { .now - $0 < atMost ? state.value : nil } }
        guard let known else { return try await value(age: age, ask) }
        refresh(age: age) {
            // When the page that wants it is made: it needs the processor now.
            try await Task.sleep(for: .milliseconds(200))
            return try await ask()
        }
        return known
    }

    /// Finds the answer out in the background unless there is one that is younger than `age`.
    package func refresh(age: Duration, _ ask: @escaping @Sendable () async throws -> Value) { _ = look(age, ask) }

    /// The last answer, however old.
    package var last: Value? { state.withLock { $0.value } }

    /// Makes the next look ask again.
    package func expire() { state.withLock { $0.time = nil } }

    private enum Look {
        case known(Value)
        case asked(Task<Value, any Error>)
    }

    private func look(_ age: Duration, _ ask: @escaping @Sendable () async throws -> Value) -> Look {
        state.withLock { state in
            if let value = state.value, let time = state.time, .now - time < age { return .known(value) }
            if let question = state.question { return .asked(question) }
            let question = Task {
                do {
                    let value = try await ask()
                    self.finish(value)
                    return value
                } catch {
                    self.finish(nil)
                    throw error
                }
            }
            state.question = question
            return .asked(question)
        }
    }

    private func finish(_ value: Value?) {
        state.withLock { state in
            state.question = nil
            guard let value else { return }
            (state.value, state.time) = (value, .now)
        }
    }
}
