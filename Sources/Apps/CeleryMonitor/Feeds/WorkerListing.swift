import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// The tasks that one worker has listed when `WorkerPoller` asked it.
struct WorkerListing: Sendable {
    /// The replies of all workers in one poll, each by worker.
    struct Replies: Sendable {
        var active: CeleryMap = [:]
        var reserved: CeleryMap = [:]
        var scheduled: CeleryMap = [:]
    }

    var worker: String
    /// When the worker was asked, in seconds since 1970 by its own clock.
    var time: Double
    /// The worker's tasks, or nil if it has not listed its running ones.
    var tasks: [TaskRecord]?
}

extension Monitor {
    /// An entry with a longer ID is ignored, and a longer ETA is cut.
    private static let maxListedFieldBytes = 255

    /// Reads one worker's tasks from the replies. Their secrets are redacted, and remembered for the tasks' output.
    func readListing(of worker: String, from replies: WorkerListing.Replies, at time: Double) -> WorkerListing {
        func read(_ command: WorkerPoller.Command, from replies: CeleryMap) -> [TaskRecord] {
            let entries = Inspector.list(replies[worker]) ?? []
            return entries.compactMap { readTask(from: $0, listedBy: command, on: worker, at: time) }
        }

        var tasks = read(.scheduled, from: replies.scheduled)
        tasks += read(.reserved, from: replies.reserved)
        tasks += read(.active, from: replies.active)

        let hasListedRunningTasks = replies.active[worker]?.arrayValue != nil
        return WorkerListing(worker: worker, time: time, tasks: hasListedRunningTasks ? tasks : nil)
    }

    /// Makes a redacted record from one entry of a worker's list. Returns nil if the entry has no valid ID.
    private func readTask(
        from entry: CeleryValue,
        listedBy command: WorkerPoller.Command,
        on worker: String,
        at time: Double
    ) -> TaskRecord? {
        // An entry of `scheduled` wraps the request, and has the ETA beside it.
        guard var request = (entry["request"] ?? entry).mapValue else { return nil }
        guard let id = request["id"]?.stringValue, id.utf8.count <= Self.maxListedFieldBytes else { return nil }
        redactArguments(in: &request, ofTask: id)

        let held = Inspector.Held(state: command.rawValue, info: .map(request))
        var task = TaskRecord(held: held, by: worker, id: id, redaction, now: time)
        task.eta = entry["eta"]?.stringValue.map { TaskEventReading.cut($0, to: Self.maxListedFieldBytes) }
        return task
    }

    /// Redacts printed arguments as those of an event, and removes real ones. Either way, the secrets are remembered.
    private func redactArguments(in request: inout CeleryMap, ofTask id: String) {
        let args = request["args"] ?? .null
        let kwargs = request["kwargs"] ?? .null
        let arePrinted = args.stringValue != nil
        if arePrinted {
            request["uuid"] = .string(id)
            request = secrets.removed(from: [request], by: redaction, maxText: settings.history.maxText)[0]
        } else {
            // Real arguments are not stored, because their sender may have masked them with `argsrepr`.
            let hiding = redaction.hidingSecrets(args: args, kwargs: kwargs, of: request["type"]?.stringValue)
            secrets.remember(hiding.values, of: id)
            request["args"] = nil
            request["kwargs"] = nil
        }
    }
}
