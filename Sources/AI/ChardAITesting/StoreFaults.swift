import ChardAI
import ChardTesting
import Synchronization

/// Injects the failures that a test has set up into its tasks' store calls.
///
/// A test can make a store unavailable for any time, or interrupt a task once at a given point.
final class StoreFaults: TestOutages {
    /// A task has used a store that the test made unavailable.
    struct Outage: Error {
        let store: TestStores.Store
    }

    /// One attempt of one task.
    private struct TaskAttempt: Equatable {
        let id: String
        let retries: Int

        init(_ context: TaskContext) {
            id = context.id
            retries = context.message.retries
        }
    }

    /// When an interruption happens, relative to a task's store calls.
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
        /// The points that tasks have passed since counting started.
        var points: [Point] = []
        /// The number of the point at which to interrupt, counted from 1.
        var interruptAt: Int?
        /// The attempt that was interrupted. Its further calls fail too, even if it has caught the error.
        var interruptedAttempt: TaskAttempt?
    }

    private static let retryDelay = Duration.seconds(1)

    private let state = Mutex(State())

    var points: [Point] { state.withLock { $0.points } }

    func set(_ store: TestStores.Store, isAvailable: Bool) {
        state.withLock { state in
            if isAvailable {
                state.unavailable.remove(store)
            } else {
                state.unavailable.insert(store)
            }
        }
    }

    /// Starts counting points, and interrupts the attempt that reaches the one with this number.
    func interrupt(at number: Int?) {
        state.withLock { state in
            state.points = []
            state.interruptAt = number
        }
    }

    /// Throws an `Outage` if the test has made the store unavailable.
    func require(_ store: TestStores.Store) throws {
        if state.withLock({ $0.unavailable.contains(store) }) { throw Outage(store: store) }
    }

    func isUnavailable(_ server: String) -> Bool {
        state.withLock { state in
            state.unavailable.contains { $0.name == server }
        }
    }

    /// Runs a task's call, and ends its attempt as a worker does for an unavailable server.
    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        guard state.withLock({ $0.interruptedAttempt }) != TaskAttempt(context) else {
            throw Self.interruption(of: context)
        }
        try pass(context, at: .beforeCall)
        let value: Value
        do {
            value = try await call()
        } catch let outage as Outage {
            throw Self.error(for: outage.store, context: context)
        }
        try pass(context, at: .afterCall)
        return value
    }

    /// Counts a point, and throws if the task is to be interrupted there.
    func pass(_ context: TaskContext, at moment: Moment) throws {
        let isInterrupted = state.withLock { state in
            state.points.append(Point(task: context.message.task, moment: moment))
            guard state.points.count == state.interruptAt else { return false }
            state.interruptedAttempt = TaskAttempt(context)
            return true
        }
        if isInterrupted { throw Self.interruption(of: context) }
    }

    /// The error with which a worker would end the attempt during this outage.
    private static func error(for store: TestStores.Store, context: TaskContext) -> any Error {
        let cause = ExceptionRecord.builtin("ConnectionError", "the test has made \(store.name) unavailable")
        guard context.allowsRetries else { return cause }
        return context.retry(whenAvailable: store.name, after: retryDelay, cause: cause)
    }

    /// The error that interrupts an attempt. Like a redelivery, it uses up none of the task's retries.
    private static func interruption(of context: TaskContext) -> TaskRetry {
        let cause = ExceptionRecord.builtin("ConnectionError", "the test has interrupted this attempt")
        return context.retry(whenAvailable: "the interrupted store", after: retryDelay, cause: cause)
    }
}

extension TestStores.Store {
    fileprivate var name: String { "the \(self)" }
}
