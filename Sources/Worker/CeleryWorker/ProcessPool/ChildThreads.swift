import ChardIO
import Foundation
import Glibc
import Synchronization

/// The threads of a child process. One reads the worker's frames and runs each body itself, because waking another
/// thread costs more than most bodies. If a body runs for long, a new thread takes over the reading.
final class ChildThreads: TaskExecutor {
    private struct State {
        /// The number of the thread that reads.
        var reader = 0
        /// Whether that thread is running a body.
        var isRunning = false
        /// Counts the bodies that have started, so that the watchdog can see progress.
        var jobCount = 0
        /// Whether the watchdog thread is awake.
        var isWatched = false

        /// Decides what the watchdog does, and records that it goes to sleep or replaces the reader.
        mutating func nextWatchdogStep(lastJobCount: Int) -> WatchdogStep {
            guard jobCount == lastJobCount else { return .keepWatching }
            guard isRunning else {
                isWatched = false
                return .sleepUntilNextJob
            }
            isRunning = false
            reader += 1
            return .startReader(number: reader)
        }
    }

    private enum WatchdogStep {
        /// A body has started since the last check, so the reader is not blocked.
        case keepWatching
        case sleepUntilNextJob
        /// One body has run since the last check, so a new thread takes over the reading.
        case startReader(number: Int)
    }

    /// The closures that were passed to `start`.
    private struct Calls: Sendable {
        var next: @Sendable () -> [UInt8]?
        var obey: @Sendable ([UInt8]) -> Void
        var end: @Sendable () -> Never
    }

    /// The watchdog's interval in seconds. A body blocks the reading for at most two intervals.
    private static let interval = 0.01
    /// A reader decodes the messages, and deeply nested ones need a large stack.
    private static let readerStackBytes = 64 << 20

    private let state = Mutex(State())
    /// Wakes the watchdog.
    private let wakeUp = DispatchSemaphore(value: 0)
    /// The thread that is creating a job's task in `run`, or 0.
    private let creatingThread = Atomic<pthread_t>(0)
    /// The first job of that task, which `enqueue` passes back to `run`.
    private let createdJob = Mutex<UnownedJob?>(nil)

    /// Starts the reading thread and the watchdog.
    ///
    /// - Parameters:
    ///   - next: Reads a frame. It returns nil at the end of the input.
    ///   - obey: Handles a frame.
    ///   - end: Ends the process.
    func start(
        reading next: @escaping @Sendable () -> [UInt8]?,
        obey: @escaping @Sendable ([UInt8]) -> Void,
        end: @escaping @Sendable () -> Never
    ) {
        let calls = Calls(next: next, obey: obey, end: end)
        startReader(0, calls: calls)
        let watcher = Thread { [self] in
            ThreadName.set("chard-watch")
            watch(calls)
        }
        watcher.start()
    }

    private func startReader(_ number: Int, calls: Calls) {
        let thread = Thread { [self] in
            ThreadName.set("chard-child")
            while state.withLock({ $0.reader == number }) {
                guard let frame = calls.next() else { calls.end() }
                calls.obey(frame)
            }
        }
        thread.stackSize = Self.readerStackBytes
        thread.start()
    }

    /// Starts a new reader when a body blocks the current one.
    private func watch(_ calls: Calls) {
        var lastJobCount = 0
        while true {
            let step = state.withLock { state in
                defer { lastJobCount = state.jobCount }
                return state.nextWatchdogStep(lastJobCount: lastJobCount)
            }
            switch step {
            case .keepWatching:
                Thread.sleep(forTimeInterval: Self.interval)
            case .sleepUntilNextJob:
                wakeUp.wait()
            case .startReader(let number):
                startReader(number, calls: calls)
                Thread.sleep(forTimeInterval: Self.interval)
            }
        }
    }

    // MARK: Jobs

    /// Runs the task that `make` creates on this thread, until it first suspends. Its handle is known before it begins.
    func run(_ make: () -> Void) {
        creatingThread.store(pthread_self(), ordering: .relaxed)
        make()
        creatingThread.store(0, ordering: .relaxed)
        guard let job = createdJob.withLock({ $0.take() }) else { return }

        let (reader, wasAsleep) = state.withLock { state in
            state.jobCount += 1
            state.isRunning = true
            defer { state.isWatched = true }
            return (state.reader, !state.isWatched)
        }
        if wasAsleep { wakeUp.signal() }
        job.runSynchronously(on: asUnownedTaskExecutor())
        // If the watchdog has replaced the reader meanwhile, the flag belongs to the new reader.
        state.withLock { state in
            if state.reader == reader { state.isRunning = false }
        }
    }

    /// Continuations, and tasks that a body starts, run on Swift's global executor.
    func enqueue(_ job: consuming ExecutorJob) {
        guard creatingThread.load(ordering: .relaxed) == pthread_self() else {
            return globalConcurrentExecutor.enqueue(job)
        }
        let job = UnownedJob(job)
        createdJob.withLock { $0 = job }
    }
}
