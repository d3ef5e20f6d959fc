import CeleryWorker
import ProcessEngine
import Synchronization

/// Reports changes of processes to waiting requests and streams, with one query per round for all of them.
final class ProcessWatch: Sendable {
    private struct Watcher {
        let process: String
        var seen: ProcessSummary
        let continuation: AsyncStream<ProcessSummary>.Continuation
    }

    private struct State {
        var watchers: [Int: Watcher] = [:]
        var lastNumber = 0
        var isPolling = false
    }

    private let engine: ProcessEngine
    private let state = Mutex(State())

    init(_ engine: ProcessEngine) { self.engine = engine }

    /// The later states of a process. A slow reader gets only the latest. It ends if the process is deleted.
    func changes(after summary: ProcessSummary) -> AsyncStream<ProcessSummary> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: ProcessSummary.self,
            bufferingPolicy: .bufferingNewest(1)
        )
        let (number, wasPolling) = state.withLock { state in
            state.lastNumber += 1
            state.watchers[state.lastNumber] = Watcher(process: summary.id, seen: summary, continuation: continuation)
            defer { state.isPolling = true }
            return (state.lastNumber, state.isPolling)
        }
        continuation.onTermination = { _ in _ = self.state.withLock { $0.watchers.removeValue(forKey: number) } }
        if !wasPolling { Task { await poll() } }
        return stream
    }

    private func poll() async {
        var pause = Duration.milliseconds(20)
        while true {
            try? await Task.sleep(for: pause)
            let watchers = state.withLock { state in
                state.isPolling = !state.watchers.isEmpty
                return state.watchers
            }
            guard !watchers.isEmpty else { return }
            let began = ContinuousClock.now
            // Watchers outlast an outage of the database.
            guard let found = try? await engine.summaries(of: Array(Set(watchers.values.map(\.process)))) else {
                pause = .seconds(1)
                continue
            }
            for (number, watcher) in watchers {
                guard let now = found[watcher.process] else {
                    watcher.continuation.finish()
                    continue
                }
                guard now.changed != watcher.seen.changed || now.status != watcher.seen.status else { continue }
                state.withLock { $0.watchers[number]?.seen = now }
                watcher.continuation.yield(now)
            }
            // Leaves most of the time to other readers, however many processes are watched.
            pause = max(.milliseconds(100), min(began.duration(to: .now) * 5, .seconds(2)))
        }
    }
}
