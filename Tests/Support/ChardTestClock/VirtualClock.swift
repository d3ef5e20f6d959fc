import ChardClient
import ChardIO
import Foundation
import Synchronization

/// Time that passes only when a test says so, and an executor that runs one job when it is told to.
package final class VirtualClock: EngineClock, TaskExecutor {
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

    package static let start: Int64 = 1_800_000_000_000_000

    private let time = Atomic(start)
    private let state = Mutex(State())

    package init() {}

    package var wallTime: Int64 { time.load(ordering: .relaxed) }
    package var now: MonotonicTime { MonotonicTime(nanoseconds: (wallTime - Self.start) * 1000) }
    package var executor: (any TaskExecutor)? { self }

    /// Milliseconds since the start.
    package var elapsed: Double { Double(wallTime - Self.start) / 1000 }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        state.withLock { $0.jobs.append(job) }
    }

    /// Runs one of the jobs that are ready. Returns false if there was none.
    package func step(choice: Int) -> Bool {
        guard let job = state.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.remove(at: choice % $0.jobs.count) }) else {
            return false
        }
        job.runSynchronously(on: asUnownedTaskExecutor())
        return true
    }

    package func sleep(for duration: Duration) async throws {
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

    package var nextWakeUp: Int64? { state.withLock { $0.sleepers.first?.until } }

    /// Lets a microsecond pass, so that no two steps happen at the same time.
    package func tick() { time.add(1, ordering: .relaxed) }

    /// Wakes the sleepers that are due then, but runs no job.
    package func advance(to later: Int64) {
        let now = time.max(later, ordering: .relaxed).newValue
        while let sleeper = state.withLock({ $0.sleepers.first?.until ?? .max <= now ? $0.sleepers.removeFirst() : nil }
        ) {
            sleeper.continuation.resume()
        }
    }
}

extension VirtualClock {
    /// A loop did not return to its sleep.
    package struct Stalled: Error {}

    /// Lets the time pass, and runs everything that falls due, in order and each at its own time.
    ///
    /// - Parameter loops: The number of loops that also wait for other threads, such as a database's. Time stands
    ///   still until that many tasks are asleep.
    package func advance(by duration: Duration, loops: Int = 0) async throws {
        let end = wallTime + duration.nanoseconds / 1000
        try await Self.onThread { [self] in
            try settle(loops)
            while let next = nextWakeUp, next <= end {
                advance(to: next)
                try settle(loops)
            }
            advance(to: end)
        }
    }

    /// Moves the time for code that only reads it.
    package func jump(by duration: Duration) { advance(to: wallTime + duration.nanoseconds / 1000) }

    /// Returns what `observe` sees a millisecond before `time`, and at that time. `time` counts from the start.
    package func around<Value>(
        _ time: Duration,
        loops: Int = 0,
        _ observe: () async throws -> Value
    ) async throws -> [Value] {
        let rest = time - .microseconds(wallTime - Self.start)
        precondition(rest >= .milliseconds(1), "that time has passed")
        try await advance(by: rest - .milliseconds(1), loops: loops)
        let before = try await observe()
        try await advance(by: .milliseconds(1), loops: loops)
        return [before, try await observe()]
    }

    /// `step` runs Swift tasks, so its caller must not be inside one.
    package static func onThread<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    {
        try await withCheckedThrowingContinuation { continuation in
            Thread { continuation.resume(with: Result(catching: body)) }.start()
        }
    }

    private func settle(_ loops: Int) throws(Stalled) {
        let deadline = ContinuousClock.now + .seconds(60)
        while true {
            while step(choice: 0) {}
            if state.withLock({ $0.jobs.isEmpty && $0.sleepers.count >= loops }) { return }
            guard ContinuousClock.now < deadline else { throw Stalled() }
            Thread.sleep(forTimeInterval: 0.0002)
        }
    }
}
