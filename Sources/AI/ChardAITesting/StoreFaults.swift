import ChardAI
import ChardTesting
import Synchronization

/// The outages and the interruption that a test has set up for its tasks.
final class StoreFaults: TestOutages {
    struct Outage: Error {
        let store: TestStores.Store
    }

    /// One attempt of one task.
    private struct Run: Equatable {
        let id: String
        let retries: Int

        init(_ context: TaskContext) {
            id = context.id
            retries = context.message.retries
        }
    }

    private struct State {
        var unavailable: Set<TestStores.Store> = []
        /// The name of the task that made each call.
        var callers: [String] = []
        var interruptAfter: Int?
        var interrupted: Run?
    }

    private let state = Mutex(State())

    var callers: [String] { state.withLock { $0.callers } }

    func set(_ store: TestStores.Store, isAvailable: Bool) {
        state.withLock { state in
            if isAvailable { state.unavailable.remove(store) } else { state.unavailable.insert(store) }
        }
    }

    /// Starts counting calls, and interrupts the attempt that makes the call with this number.
    func interrupt(afterCall number: Int?) {
        state.withLock { state in
            state.callers = []
            state.interruptAfter = number
        }
    }

    func require(_ store: TestStores.Store) throws {
        if state.withLock({ $0.unavailable.contains(store) }) { throw Outage(store: store) }
    }

    func isUnavailable(_ server: String) -> Bool { state.withLock { $0.unavailable.contains { $0.name == server } } }

    /// Runs a task's call, and ends its attempt as a worker does for an unavailable server.
    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        let run = Run(context)
        guard state.withLock({ $0.interrupted }) != run else { throw Self.interruption(of: context) }
        let value: Value
        do {
            value = try await call()
        } catch let outage as Outage {
            throw Self.error(for: outage.store, context)
        }
        let isInterrupted = state.withLock { state in
            state.callers.append(context.message.task)
            if state.callers.count == state.interruptAfter { state.interrupted = run }
            return state.interrupted == run
        }
        guard !isInterrupted else { throw Self.interruption(of: context) }
        return value
    }

    private static func error(for store: TestStores.Store, _ context: TaskContext) -> any Error {
        let cause = ExceptionRecord.builtin("ConnectionError", "the test has made \(store.name) unavailable")
        if store == .models { return context.retry(cause: cause) }
        return context.allowsRetries
            ? context.retry(whenAvailable: store.name, after: .seconds(1), cause: cause) : cause
    }

    /// Like a redelivery, it uses up none of the task's retries.
    private static func interruption(of context: TaskContext) -> TaskRetry {
        let cause = ExceptionRecord.builtin("ConnectionError", "the test has interrupted this attempt")
        return context.retry(whenAvailable: "the interrupted store", after: .seconds(1), cause: cause)
    }
}

extension TestStores.Store {
    fileprivate var name: String { "the \(self)" }
}
