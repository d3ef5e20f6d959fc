import Synchronization
import Testing

@testable import ChardMonitorModel

/// `Remembered`: who asks, and who is answered from memory.
@Suite struct RememberedTests {
    private struct Failed: Error {}

    private final class Counter: Sendable {
        private let value = Mutex(0)

        func next() -> Int {
            value.withLock { value in
                value += 1
                return value
            }
        }
    }

    @Test func manyWhoAskAtOnceShareOneQuestion() async throws {
        let remembered = Remembered<Int>()
        let counter = Counter()
        let (gate, open) = AsyncStream<Void>.makeStream()
        // Whoever comes first asks; all others get that answer.
        let all = (0..<50).map { _ in
            Task {
                try await remembered.value(age: .seconds(60)) {
                    for await _ in gate {}
                    return counter.next()
                }
            }
        }
        open.finish()
        for one in all { #expect(try await one.value == 1) }
    }

    /// Who has an answer that is not too old need not wait for a new one.
    @Test func anOldAnswerIsGivenWhileANewOneIsFoundOut() async throws {
        let remembered = Remembered<Int>()
        #expect(try await remembered.recent(age: .zero, atMost: .seconds(60)) { 1 } == 1)
        let (gate, open) = AsyncStream<Void>.makeStream()
        let old = try await remembered.recent(age: .zero, atMost: .seconds(60)) {
            for await _ in gate {}
            return 2
        }
        #expect(old == 1)
        open.finish()
        #expect(try await remembered.recent(age: .zero, atMost: .zero) { 3 } == 2)
    }

    @Test func anAnswerIsGoodForItsAge() async throws {
        let remembered = Remembered<Int>()
        let counter = Counter()
        func ask(age: Duration) async throws -> Int {
            try await remembered.value(age: age) { counter.next() }
        }
        #expect(try await ask(age: .seconds(60)) == 1)
        #expect(try await ask(age: .seconds(60)) == 1)
        #expect(try await ask(age: .zero) == 2)
        remembered.expire()
        #expect(try await ask(age: .seconds(60)) == 3)
    }

    @Test func anErrorIsNotRemembered() async throws {
        let remembered = Remembered<Int>()
        await #expect(throws: Failed.self) { try await remembered.value(age: .seconds(60)) { throw Failed() } }
        #expect(try await remembered.value(age: .seconds(60)) { 5 } == 5)
    }
}
