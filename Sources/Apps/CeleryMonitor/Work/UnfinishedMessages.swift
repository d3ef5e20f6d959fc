import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// Follows the messages that end in neither success nor failure, because they are requeued or expire. It reads no
/// clock.
struct UnfinishedMessages: Sendable {
    /// Requeues or expiries in a row. Times are seconds since 1970, on the monitor's clock.
    struct Streak: Sendable {
        var count = 0
        var first: Double
        var last: Double
        /// The number of runs that have started since the streak began.
        var starts = 0
        /// The task ID, name and worker of the streak's last message.
        var id: String
        var name: String
        var worker: String

        var span: Double { last - first }

        /// Appends this single occurrence to an earlier streak, if there is one.
        fileprivate func continuing(_ earlier: Streak?) -> Streak {
            var streak = self
            streak.count = (earlier?.count ?? 0) + 1
            streak.first = earlier?.first ?? first
            streak.starts = earlier?.starts ?? 0
            return streak
        }
    }

    private static let maxEntries = 5000
    /// A shutdown requeues long runs, while short ones finish. So only runs of fewer seconds count for their name.
    private static let shortRun = 20.0
    /// The seconds after its last message at which a streak is forgotten.
    private static let taskRequeuesLifetime = 3600.0
    private static let nameRequeuesLifetime = 60.0
    private static let nameExpiriesLifetime = 86_400.0
    private static let workerExpiriesLifetime = 60.0
    /// The seconds for which a name's last start is remembered.
    private static let startLifetime = 300.0
    /// The seconds after which a worker's streak begins again, if the worker has started any task in it.
    private static let maxMixedSpan = 300.0
    /// The starts that a streak tolerates, in addition to those in proportion to its length.
    private static let toleratedStarts = 20

    private(set) var requeuesByID: [String: Streak] = [:]
    /// Requeues are also counted by name, because in a long queue the same message rarely comes back.
    private(set) var requeuesByName: [String: Streak] = [:]
    private(set) var expiriesByName: [String: Streak] = [:]
    /// Celery's workers do not report the name of a message that has expired before they receive it.
    private(set) var namelessExpiriesByWorker: [String: Streak] = [:]
    /// When each name last started, if that was in the last five minutes.
    private(set) var lastStarts: [String: Double] = [:]

    mutating func add(_ named: NamedEvent, time: Double) {
        guard let id = named.event["uuid"]?.stringValue, named.task != nil else { return }
        var worker: String { TaskEventReading.cut(named.hostname, to: 255) }
        func extend(_ streaks: inout [String: Streak], _ key: String) {
            guard streaks.count < Self.maxEntries || streaks[key] != nil else { return }
            let new = Streak(first: time, last: time, id: id, name: named.name ?? "", worker: worker)
            streaks[key] = new.continuing(streaks[key])
        }

        switch named.type {
        case "task-started":
            namelessExpiriesByWorker[named.hostname]?.starts += 1
            if let name = named.name { noteStart(of: name, at: time) }
        case "task-rejected" where named.event["requeue"]?.boolValue == true:
            // `MemoryRules` report kills for memory.
            guard let name = named.name, named.event["out_of_memory"]?.boolValue != true else { return }
            if requeuesByID.count >= Self.maxEntries { makeRoomForRequeues() }
            extend(&requeuesByID, id)
            guard let start = named.task?.started, let end = named.event["timestamp"]?.doubleValue else { return }
            if end - start < Self.shortRun { extend(&requeuesByName, name) }
        case "task-revoked" where named.event["expired"]?.boolValue == true:
            requeuesByID[id] = nil
            if let name = named.name {
                extend(&expiriesByName, name)
            } else {
                extend(&namelessExpiriesByWorker, worker)
            }
        case "task-revoked", "task-rejected": requeuesByID[id] = nil
        default: break
        }
    }

    /// Ends the streaks of requeues of a task that has finished.
    mutating func add(_ attempt: Attempt) {
        if case .killed = attempt.outcome { return }
        if !requeuesByID.isEmpty { requeuesByID[attempt.id] = nil }
        if !requeuesByName.isEmpty { requeuesByName[attempt.name] = nil }
    }

    mutating func noteStart(of name: String, at time: Double) {
        if lastStarts.count < Self.maxEntries || lastStarts[name] != nil { lastStarts[name] = time }
        expiriesByName[name] = nil
        requeuesByName[name]?.starts += 1
    }

    mutating func expire(now: Double) {
        requeuesByID = requeuesByID.filter { now - $0.value.last < Self.taskRequeuesLifetime }
        // Runs that raise `Ignore` report no end, so only their starts show that they were not requeued.
        requeuesByName = requeuesByName.filter { _, streak in
            let isMostlyRequeued = streak.starts <= 2 * streak.count + Self.toleratedStarts
            return now - streak.last < Self.nameRequeuesLifetime && isMostlyRequeued
        }
        expiriesByName = expiriesByName.filter { now - $0.value.last < Self.nameExpiriesLifetime }
        // A worker's streak begins again when the worker mostly starts its tasks, or has stopped doing so.
        namelessExpiriesByWorker = namelessExpiriesByWorker.filter { _, streak in
            let isMostlyExpiring = streak.starts <= streak.count + Self.toleratedStarts
            let hasOldStarts = streak.starts > 0 && streak.span >= Self.maxMixedSpan
            return now - streak.last < Self.workerExpiriesLifetime && isMostlyExpiring && !hasOldStarts
        }
        lastStarts = lastStarts.filter { now - $0.value < Self.startLifetime }
    }

    /// Keeps the half of the tasks with the most requeues.
    private mutating func makeRoomForRequeues() {
        let sorted = requeuesByID.sorted { ($0.value.count, $0.value.last) > ($1.value.count, $1.value.last) }
        requeuesByID = Dictionary(uniqueKeysWithValues: sorted.prefix(Self.maxEntries / 2).map { ($0.key, $0.value) })
    }
}
