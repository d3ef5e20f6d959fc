import ChardEngine
import ChardIO
import Synchronization

/// Time that passes only when the simulation says so, and an executor that runs one job when it is told to.
final class VirtualClock: EngineClock, TaskExecutor {
    private struct Sleeper {
        var number: Int
        var until: Int64
        var continuation: UnsafeContinuation<Void, any Error>
    }

    private struct State {
        var jobs: [UnownedJob] = []
        var sleepers: [Sleeper] = []
        var sleeps = 0
    }

    static let start: Int64 = 1_800_000_000_000_000

    private let time = Atomic(start)
    private let state = Mutex(State())

    var wallTime: Int64 { time.load(ordering: .relaxed) }
    var now: MonotonicTime { MonotonicTime(nanoseconds: (wallTime - Self.start) * 1000) }
    var executor: (any TaskExecutor)? { self }

    /// Milliseconds since the start.
    var elapsed: Double { Double(wallTime - Self.start) / 1000 }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        state.withLock { $0.jobs.append(job) }
    }

    /// Runs one of the jobs that are ready. Returns false if there was none.
    func step(choice: Int) -> Bool {
        guard let job = state.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.remove(at: choice % $0.jobs.count) }) else {
            return false
        }
        job.runSynchronously(on: asUnownedTaskExecutor())
        return true
    }

    func sleep(for duration: Duration) async throws {
        let number = state.withLock { state in
            state.sleeps += 1
            return state.sleeps
        }
        try await withTaskCancellationHandler {
            try await withUnsafeThrowingContinuation { (continuation: UnsafeContinuation<Void, any Error>) in
                guard !Task.isCancelled else { return continuation.resume(throwing: CancellationError()) }
                let sleeper = Sleeper(
                    number: number,
                    until: wallTime + duration.nanoseconds / 1000,
                    continuation: continuation
                )
                state.withLock { state in
                    state.sleepers.insert(
                        sleeper,
                        at: state.sleepers.firstIndex { $0.until > sleeper.until } ?? state.sleepers.count
                    )
                }
            }
        } onCancel: {
            let sleeper = state.withLock { state in
                state.sleepers.firstIndex { $0.number == number }.map { state.sleepers.remove(at: $0) }
            }
            sleeper?.continuation.resume(throwing: CancellationError())
        }
    }

    var nextWakeUp: Int64? { state.withLock { $0.sleepers.first?.until } }

    /// Lets a microsecond pass, so that no two steps happen at the same time.
    func tick() { time.add(1, ordering: .relaxed) }

    func advance(to later: Int64) {
        let now = time.max(later, ordering: .relaxed).newValue
        while let sleeper = state.withLock({ $0.sleepers.first?.until ?? .max <= now ? $0.sleepers.removeFirst() : nil }
        ) {
            sleeper.continuation.resume()
        }
    }
}
