import CeleryProtocol
import ChardRedis
import Synchronization

/// Publishes results a second time, for those who began to wait in the very moment in which they were stored.
///
/// Celery's client sends SUBSCRIBE on one connection and then GET on another, and Redis may carry them out the other way
/// round. What is stored and published between the two is never heard of, and `get()` waits for ever. It cannot happen to
/// a task that a client sends, for it subscribes before it sends (`celery/backends/redis.py`, `on_task_call`), but to what
/// follows one: the rest of a chain, a chord's body. These end as soon as the client begins to wait.
package final class ResultEchoes: Sendable {
    private struct State {
        var ids: [String] = []
        var isRunning = false
    }

    private let state = Mutex(State())
    private let client: RedisClient
    private let commands: RedisResultCommands
    /// Redis has carried out by then what reached it together with the GET.
    private static let delay = Duration.milliseconds(20)
    /// Those that are remembered while Redis does not answer.
    private static let limit = 100_000

    init(client: RedisClient, commands: RedisResultCommands) {
        self.client = client
        self.commands = commands
    }

    package var isEmpty: Bool { state.withLock { !$0.isRunning } }

    /// Tells of these tasks' results again, soon; call it when they are stored.
    package func add(_ ids: [String]) {
        guard !ids.isEmpty else { return }
        let begins = state.withLock { state in
            if state.ids.count < Self.limit { state.ids += ids }
            defer { state.isRunning = true }
            return !state.isRunning
        }
        if begins { Task { await run() } }
    }

    private func run() async {
        while true {
            try? await Task.sleep(for: Self.delay)
            let ids = state.withLock { state in
                defer { state.ids.removeAll(keepingCapacity: true) }
                state.isRunning = !state.ids.isEmpty
                return state.ids
            }
            guard !ids.isEmpty else { return }
            // The keys of one command must be in one slot of a cluster.
            let size = commands.isCluster ? 1 : 100
            for start in stride(from: 0, to: ids.count, by: size) {
                let keys = ids[start..<min(start + size, ids.count)].map(commands.key)
                _ = try? await client.evaluate(Self.script, keys: keys)
            }
        }
    }

    static let script = LuaLibrary.client.script(PackageResources.result_echo_lua)
}

extension ResultDocument {
    /// Whether this is the end of a task that follows another, so that its result may be missed.
    package var endsFollower: Bool { parentID != nil && status.isReady }
}
