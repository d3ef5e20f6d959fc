import CeleryProtocol
import ChardStores

/// Asks all workers about their tasks and queues by remote control, and decodes their replies.
struct WorkerInspector: Sendable {
    /// A worker that has a task.
    struct Holder {
        enum State {
            /// The worker is running the task.
            case active
            /// The worker holds the task until its ETA.
            case scheduled
            /// The worker has received the task, and has not started it.
            case reserved
            /// The worker has listed the task without a readable state.
            case unknown
        }

        let worker: String
        let state: State
    }

    /// The workers' replies to `query_task`.
    struct TaskReplies {
        /// The workers that replied, whether or not they have one of the tasks.
        var repliers: Set<String> = []
        /// The workers that have each task, by the task's ID and in the order of the replies.
        var holders: [String: [Holder]] = [:]
    }

    let celery: Celery

    /// Asks which workers have these tasks.
    func queryTasks(_ ids: [String]) async -> TaskReplies {
        var replies = TaskReplies()
        for (worker, reply) in await broadcast("query_task", arguments: ["ids": .array(ids.map { .string($0) })]) {
            replies.repliers.insert(worker)
            for id in ids {
                guard let task = reply[id] else { continue }
                replies.holders[id, default: []].append(Holder(worker: worker, state: Self.state(of: task)))
            }
        }
        return replies
    }

    /// The IDs of the tasks that workers hold until their ETA. Celery's reply to `query_task` may leave these out.
    func scheduledTaskIDs() async -> Set<String> {
        let tasks = await broadcast("scheduled").values.flatMap { $0.arrayValue ?? [] }
        return Set(tasks.compactMap { $0["request"]?["id"]?.stringValue })
    }

    /// How many of these workers consume the queue.
    func consumerCount(of queue: String, among workers: Set<String>) async -> Int {
        await broadcast("active_queues").count { worker, reply in
            guard workers.contains(worker), let queues = reply.arrayValue else { return false }
            return queues.contains { $0["name"]?.stringValue == queue }
        }
    }

    /// Decodes the state of a task in a reply to `query_task`, which has the form `[state, request]`.
    private static func state(of task: CeleryValue) -> Holder.State {
        switch task.arrayValue?.first?.stringValue {
        case "active": .active
        case "scheduled": .scheduled
        case .some: .reserved
        case .none: .unknown
        }
    }

    /// Sends a command to all workers. Without permission for remote control, all workers count as silent.
    private func broadcast(_ command: String, arguments: CeleryMap = [:]) async -> CeleryMap {
        do {
            return try await celery.inspect()(command, arguments: arguments)
        } catch {
            celery.troubles.note("asking workers about a periodic task", error, isBypassed: true)
            return [:]
        }
    }
}
