import CeleryProtocol
import ChardIO
import OrderedCollections

/// Lists the waiting messages for `inspect`.
extension WorkerCore {
    /// A task with a future ETA, and its description in a reply.
    struct ScheduledTask {
        let id: String
        let eta: Timestamp
        let info: CeleryValue
    }

    var infos: TaskInfo { TaskInfo(context: context) }

    /// How many waiting messages a reply lists at most. A queue without a prefetch limit may have fetched millions.
    private static let maxListed = 10_000

    /// The messages that wait for a slot, split by whether their ETA has passed. Undecodable ones are left out.
    var waitingMessages: (reserved: [TaskMessage], early: [TaskMessage]) {
        let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
        let all = allWaitingMessages
        func isEarly(_ message: TaskMessage) -> Bool { message.eta.map { $0 > now } ?? false }
        return (reserved: all.filter { !isEarly($0) }, early: all.filter(isEarly))
    }

    private var allWaitingMessages: [TaskMessage] {
        pool.runners.waitingEntries(limit: Self.maxListed).compactMap { entry, queueIndex in
            try? context.decode(Delivery(entry, lane: pool.lanes[queueIndex]))
        }
    }

    /// Whether the worker can run a task of that name.
    func knows(task name: String) -> Bool { celery.registry.all.contains { $0.name == name } }

    /// The tasks with a future ETA that this worker holds or has delayed, the earliest first.
    ///
    /// - Parameters:
    ///   - early: The waiting messages whose ETA has not come.
    ///   - withListed: Whether to include the tasks that `DelayedTaskListing` has.
    func scheduledTasks(early: [TaskMessage], withListed: Bool = true) -> [ScheduledTask] {
        var tasks: [ScheduledTask] = []
        for (message, info) in zip(early, infos.all(early.map { ($0, nil) })) {
            guard let eta = message.eta else { continue }
            tasks.append(ScheduledTask(id: message.id, eta: eta, info: info))
        }
        for entry in postponement.scheduled where withListed || !entry.isListed {
            let info =
                switch entry.content {
                case .held(let message): infos.one(message)
                case .putOff(let info, _): info
                }
            tasks.append(ScheduledTask(id: entry.id, eta: entry.eta, info: info))
        }
        return tasks.sorted { $0.eta < $1.eta }
    }
}
