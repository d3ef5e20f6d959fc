import ChardChildProcesses
import ChardIO
import ChardPython
import Synchronization

/// Describes the pool for health checks, metrics and `inspect`.
extension PythonPool {
    /// Why tasks cannot run, or nil if they can.
    package var problem: String? {
        state.withLock { state in
            if state.isDraining { return nil }
            if state.main == nil { return "the app is reloading; check the log if this persists" }
            if let since = state.blockedSince, kind.forks { return Self.blockedText(since: since) }
            if state.isServing {
                return state[.helper].isHeld ? "the app's bootsteps and worker_ready receivers have not finished" : nil
            }
            return state.failedStarts > 0
                ? "Python child processes are exiting during startup; see the log"
                : "Python child processes are starting"
        }
    }

    /// Whether every kind of task has a child.
    package var hasChildren: Bool { state.withLock { $0.isServing } }

    /// Whether the ``problem`` is expected to pass, and has not held up tasks for long.
    package var isProblemMinor: Bool {
        state.withLock { state in
            let holdsUpWork = !state[.helper].waiting.isEmpty || !state.isServing
            return state.main != nil && state.failedStarts == 0 && (state.blockedSince == nil || !holdsUpWork)
        }
    }

    package var metrics: [HealthMetric] {
        let (ready, counts) = state.withLock { state in
            (state.taskChildren.count(where: \.takesJobs), state.counts)
        }
        return [
            HealthMetric("chard_worker_python_children", "Python children that accept tasks", Double(ready)),
            HealthMetric(
                "chard_worker_python_children_ended_total",
                isCounter: true,
                "Python children that crashed (lost) or reached their task or memory limit (recycled)",
                [([("reason", "lost")], Double(counts.lost)), ([("reason", "recycled")], Double(counts.recycled))]
            ),
        ]
    }

    /// The IDs of the processes that run tasks.
    package var processes: [Int32] {
        state.withLock { Set($0.taskChildren.compactMap(\.fork.pid)).sorted() }
    }
}
