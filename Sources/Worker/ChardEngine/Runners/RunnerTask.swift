import Glibc
import Synchronization

/// A Swift task in which a runner handles deliveries one after the other.
///
/// Making a Swift task for each delivery would cost a tenth of the whole. So they share one, up to the first that
/// suspends: from then on it belongs to that delivery alone, which can so be cancelled without touching others.
///
/// `@unchecked Sendable`: until the Swift task first suspends, only its thread touches the properties, inside
/// `Task.immediate` or just after it has returned. Afterwards the Swift task asks `hasMoved`, which on another thread
/// looks at nothing but the constant `thread`, and then touches only what the mutex guards.
package final class RunnerTask: @unchecked Sendable {
    private let thread = pthread_self()
    private var isSuspended: Bool
    private var isOver = false
    /// The run under way, if it began before the first suspension.
    var current: TaskRun?
    private let suspended = Mutex(Suspended())

    private struct Suspended {
        var handle: Task<Void, Never>?
        /// The run that began after the suspension, when its delivery had to wait first.
        var run: TaskRun?
    }

    /// - Parameter isSuspended: For an ordinary Swift task, whose creator then calls `belongs(to:)`.
    init(isSuspended: Bool = false) { self.isSuspended = isSuspended }

    /// Whether what ran last has suspended.
    var hasMoved: Bool { pthread_self() != thread || isSuspended }

    /// A run begins in the Swift task.
    func adopt(_ run: TaskRun) {
        guard hasMoved else {
            current = run
            return
        }
        let handle = suspended.withLock { state in
            state.run = run
            return state.handle
        }
        if let handle { run.belongs(to: handle) }
    }

    /// The Swift task has come to its end.
    func end() {
        if !hasMoved { isOver = true }
    }

    /// `Task.immediate` has returned: the Swift task is over, or it has suspended and belongs to its current run.
    func returned(_ handle: Task<Void, Never>) {
        guard !isOver else { return }
        isSuspended = true
        (note(handle) ?? current)?.belongs(to: handle)
    }

    func belongs(to handle: Task<Void, Never>) { note(handle)?.belongs(to: handle) }

    private func note(_ handle: Task<Void, Never>) -> TaskRun? {
        suspended.withLock { state in
            state.handle = handle
            return state.run
        }
    }
}
