import ChardIO
import Foundation
import Glibc
import Synchronization

/// The threads of a child process: one reads what the worker says, and runs the body of each job itself, for waking another would
/// cost more than most bodies. A body that keeps it for longer has it for itself, and another thread goes on reading.
final class ChildThreads: TaskExecutor {
    private struct State {
        /// The number of the thread that reads.
        var reader = 0
        /// Whether that one is in a body.
        var isRunning = false
        var jobCount = 0
        /// Whether somebody looks whether it is held up.
        var isWatched = false
    }

    private struct Calls: Sendable {
        var next: @Sendable () -> [UInt8]?
        var obey: @Sendable ([UInt8]) -> Void
        var end: @Sendable () -> Never
    }

    /// How long a body may keep others from being heard, at most twice.
    private static let patience = 0.01

    private let state = Mutex(State())
    /// Rings when there are jobs again.
    private let bell = DispatchSemaphore(value: 0)
    /// The thread that is about to make a job's task, and that task.
    private let maker = Atomic<pthread_t>(0)
    private let made = Mutex<UnownedJob?>(nil)

    /// - Parameters:
    ///   - next: Reads a frame; nil at the end.
    ///   - obey: Does what the frame says.
    ///   - end: Ends the process.
    func start(
        reading next: @escaping @Sendable () -> [UInt8]?,
        obey: @escaping @Sendable ([UInt8]) -> Void,
        end: @escaping @Sendable () -> Never
    ) {
        let calls = Calls(next: next, obey: obey, end: end)
        startThread(0, calls)
        let watcher = Thread { [self] in
            ThreadName.set("chard-watch")
            watch(calls)
        }
        watcher.start()
    }

    private func startThread(_ number: Int, _ calls: Calls) {
        let thread = Thread { [self] in
            ThreadName.set("chard-child")
            while state.withLock({ $0.reader == number }) {
                guard let frame = calls.next() else { calls.end() }
                calls.obey(frame)
            }
        }
        // Messages are decoded here; what is nested deeply needs its stack.
        thread.stackSize = 64 << 20
        thread.start()
    }

    /// Gives the reading to another thread when a body keeps its own.
    private func watch(_ calls: Calls) {
        var seen = 0
        while true {
            let (isIdle, successor) = state.withLock { state -> (Bool, Int?) in
                defer { seen = state.jobCount }
                guard state.jobCount == seen else { return (false, nil) }
                guard state.isRunning else {
                    state.isWatched = false
                    return (true, nil)
                }
                state.isRunning = false
                state.reader += 1
                return (false, state.reader)
            }
            if let successor { startThread(successor, calls) }
            if isIdle { bell.wait() } else { Thread.sleep(forTimeInterval: Self.patience) }
        }
    }

    // MARK: Jobs

    /// Runs the task that `make` makes on this thread, until it first suspends. Its handle is known before it begins.
    func run(_ make: () -> Void) {
        maker.store(pthread_self(), ordering: .relaxed)
        make()
        maker.store(0, ordering: .relaxed)
        guard let job = made.withLock({ $0.take() }) else { return }
        let (reader, isNews) = state.withLock { state in
            state.jobCount += 1
            state.isRunning = true
            defer { state.isWatched = true }
            return (state.reader, !state.isWatched)
        }
        if isNews { bell.signal() }
        job.runSynchronously(on: asUnownedTaskExecutor())
        state.withLock { if $0.reader == reader { $0.isRunning = false } }
    }

    /// What goes on after a suspension, or is begun by a body, does so on Swift's own threads.
    func enqueue(_ job: consuming ExecutorJob) {
        guard maker.load(ordering: .relaxed) == pthread_self() else { return globalConcurrentExecutor.enqueue(job) }
        let job = UnownedJob(job)
        made.withLock { $0 = job }
    }
}
