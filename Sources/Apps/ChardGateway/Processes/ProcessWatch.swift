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

        /// Adds a watcher. If no task is polling yet, the caller must start one.
        mutating func add(_ watcher: Watcher) -> (watcherID: Int, mustStartPolling: Bool) {
            lastWatcherID += 1
            watchers[lastWatcherID] = watcher
            let wasPolling = exchange(&isPolling, with: true)
            return (watcherID: lastWatcherID, mustStartPolling: !wasPolling)
        }

        /// Returns the watchers for the next round. If there are none, the polling task must end.
        mutating func beginRound() -> [Int: Watcher] {
            isPolling = !watchers.isEmpty
            return watchers
        }
    }

    /// The delays before a round.
    private enum Interval {
        static let first = Duration.milliseconds(20)
        static let shortest = Duration.milliseconds(100)
        static let longest = Duration.seconds(2)
        static let afterFailure = Duration.seconds(1)

        /// Waiting five times as long as the query took leaves most of the database's time to other readers.
        static func after(queryOf duration: Duration) -> Duration { max(shortest, min(duration * 5, longest)) }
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
        let watcher = Watcher(process: summary.id, seen: summary, continuation: continuation)
        let (watcherID, mustStartPolling) = state.withLock { $0.add(watcher) }
        continuation.onTermination = { _ in
            _ = self.state.withLock { $0.watchers.removeValue(forKey: watcherID) }
        }
        if mustStartPolling { Task { await poll() } }
        return stream
    }

    /// Reads all watched processes repeatedly, until no watcher is left.
    private func poll() async {
        var interval = Interval.first
        while true {
            try? await Task.sleep(for: interval)
            let watchers = state.withLock { $0.beginRound() }
            guard !watchers.isEmpty else { return }

            let start = ContinuousClock.now
            let processIDs = Array(Set(watchers.values.map(\.process)))
            guard let summaries = try? await engine.summaries(of: processIDs) else {
                // Watchers keep waiting during an outage of the database.
                interval = Interval.afterFailure
                continue
            }
            notify(watchers, of: summaries)
            interval = Interval.after(queryOf: start.duration(to: .now))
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
