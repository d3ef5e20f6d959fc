import CeleryProtocol
import ChardIO
import OrderedCollections

/// The waiting messages, as `inspect` shows them.
extension WorkerCore {
    var infos: TaskInfo { TaskInfo(context: context) }

    /// How many waiting messages a reply lists at most; a prefetch without limit may have fetched millions.
    private static let mostListed = 10_000

    /// The messages that wait for a slot, split by whether their ETA has passed. Undecodable ones are left out.
    var waitingMessages: (reserved: [TaskMessage], early: [TaskMessage]) {
        let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
        let all = allWaitingMessages
        return (all.filter { $0.eta.map { $0 <= now } ?? true }, all.filter { $0.eta.map { $0 > now } ?? false })
    }

    private var allWaitingMessages: [TaskMessage] {
        pool.runners.waitingEntries(limit: Self.mostListed).compactMap { entry, lane in
            try? context.decode(Delivery(entry, lane: pool.lanes[lane]))
        }
    }

    /// Whether the worker can run a task of that name.
    func knows(task name: String) -> Bool { celery.registry.all.contains { $0.name == name } }

    /// The tasks with a future ETA that this worker holds or has delayed, the earliest first.
    ///
    /// - Parameter withListed: Whether to include those that `DelayedTaskListing` has.
    func scheduledTasks(
        early: [TaskMessage],
        withListed: Bool = true
    ) -> [(id: String, eta: Timestamp, info: CeleryValue)] {
        let waiting = zip(early, infos.all(early.map { ($0, nil) })).compactMap { message, info in
            message.eta.map { (message.id, $0, info) }
        }
        let entries = postponement.held.all().filter { withListed || !$0.isListed }
        let held = entries.map { entry -> (id: String, eta: Timestamp, info: CeleryValue) in
            let eta = entry.eta
            switch entry.content {
            case .held(let message): return (entry.id, eta, infos.one(message))
            case .putOff(let info, _): return (entry.id, eta, info)
            }
        }
        return (waiting + held).sorted { $0.1 < $1.1 }
    }
}
