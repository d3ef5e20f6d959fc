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

    enum Moment {
        case beforeCall
        case afterCall
        /// The task has done all its work, but its message is not yet acknowledged.
        case end
    }

    /// A place where a task can be interrupted.
    struct Point {
        let task: String
        let moment: Moment
    }

    private struct State {
        var unavailable: Set<TestStores.Store> = []
        var points: [Point] = []
        var interruptAt: Int?
        var interrupted: Run?
    }

    private let state = Mutex(State())

    var points: [Point] { state.withLock { $0.points } }

    func set(_ store: TestStores.Store, isAvailable: Bool) {
        state.withLock { state in
            if isAvailable { state.unavailable.remove(store) } else { state.unavailable.insert(store) }
        }
    }

    /// Starts counting points, and interrupts the attempt that reaches the one with this number.
    func interrupt(at number: Int?) {
        state.withLock { state in
            state.points = []
            state.interruptAt = number
        }
    }

    func require(_ store: TestStores.Store) throws {
        if state.withLock({ $0.unavailable.contains(store) }) { throw Outage(store: store) }
    }

    func isUnavailable(_ server: String) -> Bool { state.withLock { $0.unavailable.contains { $0.name == server } } }

    /// Runs a task's call, and ends its attempt as a worker does for an unavailable server.
    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        guard state.withLock({ $0.interrupted }) != Run(context) else { throw Self.interruption(of: context) }
        try pass(context, .beforeCall)
        let value: Value
        do {
            value = try await call()
        } catch let outage as Outage {
            throw Self.error(for: outage.store, context)
        }
        try pass(context, .afterCall)
        return value
    }

    /// Counts a point, and throws if the task is to be interrupted there.
    func pass(_ context: TaskContext, _ moment: Moment) throws {
        let isInterrupted = state.withLock { state in
            state.points.append(Point(task: context.message.task, moment: moment))
            guard state.points.count == state.interruptAt else { return false }
            state.interrupted = Run(context)
            return true
        }
        if isInterrupted { throw Self.interruption(of: context) }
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
