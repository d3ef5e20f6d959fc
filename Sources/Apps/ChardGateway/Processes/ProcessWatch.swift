import CeleryWorker
import ProcessEngine
import Synchronization

/// Reports changes of processes to waiting requests and streams, with one query per round for all of them.
final class ProcessWatch: Sendable {
    /// One request or stream that waits for changes of a process.
    private struct Watcher {
        let process: String
        /// The latest state that the watcher has received.
        var seen: ProcessSummary
        let continuation: AsyncStream<ProcessSummary>.Continuation
    }

    private struct State {
        var watchers: [Int: Watcher] = [:]
        var lastWatcherID = 0
        var isPolling = false
    }

    private let engine: ProcessEngine
    private let state = Mutex(State())

    init(_ engine: ProcessEngine) { self.engine = engine }

    /// The later states of a process. A slow reader gets only the latest. The stream ends if the process is deleted.
    func changes(after summary: ProcessSummary) -> AsyncStream<ProcessSummary> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: ProcessSummary.self,
            bufferingPolicy: .bufferingNewest(1)
        )
        let (watcherID, wasPolling) = state.withLock { state in
            state.lastWatcherID += 1
            state.watchers[state.lastWatcherID] = Watcher(
                process: summary.id,
                seen: summary,
                continuation: continuation
            )
            defer { state.isPolling = true }
            return (state.lastWatcherID, state.isPolling)
        }
        continuation.onTermination = { _ in
            _ = self.state.withLock { $0.watchers.removeValue(forKey: watcherID) }
        }
        if !wasPolling { Task { await poll() } }
        return stream
    }

    /// Reads all watched processes repeatedly, until no watcher is left.
    private func poll() async {
        var interval = Duration.milliseconds(20)
        while true {
            try? await Task.sleep(for: interval)
            let watchers = state.withLock { state in
                state.isPolling = !state.watchers.isEmpty
                return state.watchers
            }
            guard !watchers.isEmpty else { return }

            let start = ContinuousClock.now
            let processIDs = Array(Set(watchers.values.map(\.process)))
            guard let summaries = try? await engine.summaries(of: processIDs) else {
                // Watchers keep waiting during an outage of the database.
                interval = .seconds(1)
                continue
            }
            notify(watchers, of: summaries)

            // Waiting five times as long as the query took leaves most of the database's time to other readers.
            interval = max(.milliseconds(100), min(start.duration(to: .now) * 5, .seconds(2)))
        }
    }

    private func notify(_ watchers: [Int: Watcher], of summaries: [String: ProcessSummary]) {
        for (watcherID, watcher) in watchers {
            guard let current = summaries[watcher.process] else {
                watcher.continuation.finish()
                continue
            }
            guard current.changed != watcher.seen.changed || current.status != watcher.seen.status else { continue }
            state.withLock { $0.watchers[watcherID]?.seen = current }
            watcher.continuation.yield(current)
        }
    }
}
