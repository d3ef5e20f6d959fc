import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// The workers, as their events show them (`celery/events/state.py` Worker). Fed by `EventFeed`; read by anybody.
///
/// Those that are long dead are forgotten, and there are never more than a few thousand, so that pods with random names
/// do not pile up (https://github.com/mher/flower/issues/1128).
final class Fleet: Sendable {
    /// What became of a worker that has tasks.
    enum Change: Sendable, Hashable {
        /// It said goodbye, or nobody hears of it.
        case gone
        /// Another process has its name since then; seconds since 1970.
        case restarted(Double)
        /// It is heard of again, and is the same process.
        case back
        /// Its process has ended. This precedes `gone` and `restarted`.
        case died(WorkerDeath)
        /// It was not dead, though it had seemed so since then.
        case survived(Double)
        /// It runs nothing at that time.
        case idle(Double)
    }

    private struct State {
        var members: [String: FleetMember] = [:]
        /// Since when events can't be heard, so that silence says nothing.
        var deafSince: Double?
        /// Why, in words of the broker; nil while nobody has tried, or all is well.
        var deafness: String?
        /// The events that arrived until then have been read.
        var horizon: Double?
        var advanced: Double?
        /// From when until when the monitor has been reading its events late.
        var behind: (since: Double, last: Double)?
        var gapEnd = 0.0
        var changes: [(worker: String, change: Change)] = []
        var annotations: [Annotation] = []
        var rollouts = Rollouts()
        var touched: Set<String> = []
        var forgotten: [String] = []

        /// The time until which a worker's silence is its own.
        func heard(_ now: Double) -> Double { min(deafSince ?? now, behind?.since ?? now, horizon ?? now) }

        /// Gives the workers that were alive when the monitor stopped hearing them time for a new heartbeat.
        mutating func resume(after since: Double, now: Double) {
            for (name, member) in members where member.isAlive(at: since) { members[name]?.expectedSince = now }
        }
    }

    private static let workerEvents = ["worker-heartbeat", "worker-online", "worker-offline"]

    private let state = Mutex(State())
    private let clock: @Sendable () -> Double

    init(clock: @escaping @Sendable () -> Double) { self.clock = clock }

    // MARK: Reading

    /// Sorted by name.
    var workers: [WorkerStatus] {
        let now = clock()
        return state.withLock { state in
            state.members.values.map { $0.status(at: state.heard(now)) }
        }.sorted { $0.name < $1.name }
    }

    func worker(_ name: String) -> WorkerStatus? {
        let now = clock()
        return state.withLock { state in state.members[name]?.status(at: state.heard(now)) }
    }

    /// The last death of a process with that name.
    func death(of name: String) -> WorkerDeath? {
        let now = clock()
        return state.withLock { state in state.members[name]?.death(at: state.heard(now)) }
    }

    /// Whether a heartbeat of an online worker from before that time, by its clock, has yet to be read.
    func isBehind(_ name: String, at time: Double) -> Bool {
        let now = clock()
        return state.withLock { state in
            guard let member = state.members[name], member.isAlive(at: state.heard(now)) else { return false }
            return member.lastEvent < time - member.frequency
        }
    }

    /// False without workers. The navigation asks on every request, so this builds no list.
    var isAllCelery: Bool {
        state.withLock { !$0.members.isEmpty && $0.members.values.allSatisfy { $0.status(at: 0).isCelery } }
    }

    /// When each recent version of an app was deployed.
    var deploys: [String: Double] { state.withLock { $0.rollouts.deploys } }

    /// Forgets one that is not alive.
    func forget(_ name: String) {
        let now = clock()
        state.withLock { state in
            guard let member = state.members[name], !member.isAlive(at: state.heard(now)) else { return }
            state.members[name] = nil
            state.forgotten.append(name)
        }
    }

    // MARK: Feeding

    /// What was known before this process began; none of them is alive until it is heard of.
    func restore(_ entries: [WorkerTable.Entry]) {
        state.withLock { state in
            for entry in entries where state.members[entry.name] == nil {
                state.members[entry.name] = FleetMember(entry)
            }
        }
    }

    /// - Parameter versions: The apps' versions that the history has recorded.
    func restore(versions: [Annotation]) { state.withLock { $0.rollouts.restore(versions) } }

    /// Takes in what the events tell of workers.
    func hear(_ events: [CeleryMap], now: Double) {
        // The order of two processes' events decides which of them has ended.
        let hasStart = events.contains { $0["type"] == "worker-online" }
        let events = hasStart ? events.sorted { $0["timestamp"]?.doubleValue ?? 0 < $1["timestamp"]?.doubleValue ?? 0 } : events
        state.withLock { state in
            for event in events {
                guard let type = event["type"]?.stringValue, let name = event["hostname"]?.stringValue,
                    !name.isEmpty, name.utf8.count <= 255, type != "task-sent"
                else { continue }
                // A task can send events of any type under its worker's name. They always have its ID.
                let isWorkerEvent = Self.workerEvents.contains(type) && event["uuid"] == nil
                guard isWorkerEvent || type.hasPrefix("task-") && TaskEventReading.isLifecycle(String(type.dropFirst(5)))
                else {
                    state.members[name]?.hearCustom(event, now: now)
                    continue
                }
                let known = state.members[name]
                var member = known ?? FleetMember(name: name)
                let change = member.hear(type, event, now: now, isWorkerEvent: isWorkerEvent)
                if isWorkerEvent, state.behind == nil {
                    // The event has arrived since the last reading, so only a time outside that span is drift.
                    let time = TaskEventReading.time(event["timestamp"], now: now)
                    let drift = max(time - now, min(0, time - (state.horizon ?? now)))
                    member.drift = known?.lastHeard == now ? max(drift, member.drift) : drift
                }
                if let text = member.news(since: known, type) {
                    state.annotations.append(Annotation(time: now, kind: .worker, subject: name, text: text))
                }
                if isWorkerEvent, !member.isOffline,
                    let rollout = state.rollouts.hear(member, isStarting: type == "worker-online", now: now)
                {
                    state.annotations.append(rollout)
                }
                state.members[name] = member
                state.touched.insert(name)
                if let death = member.death, death.starts != known?.death?.starts {
                    state.changes.append((name, .died(death)))
                } else if let death = known?.death, member.death == nil {
                    state.changes.append((name, .survived(death.lastHeard)))
                }
                if let change { state.changes.append((name, change)) }
            }
            shrink(&state)
        }
    }

    /// Adds what was new in a batch to the counts.
    func count(_ counts: [String: EventCounts]) {
        state.withLock { state in
            for (name, more) in counts { state.members[name]?.counts.add(more) }
        }
    }

    /// Puts the counts in the place of those here: another process counts.
    func recount(_ counts: [String: EventCounts]) {
        state.withLock { state in
            for (name, counts) in counts { state.members[name]?.counts = counts }
        }
    }

    /// Somebody has switched a worker's events on or off.
    func switchEvents(of name: String, _ areOn: Bool) {
        let now = clock()
        state.withLock { $0.members[name]?.switchEvents(areOn, now: now) }
    }

    /// Whether events come.
    var isListening: Bool { state.withLock { $0.deafSince == nil && $0.behind == nil } }

    /// Since when events have been arriving faster than the monitor reads them.
    var behindSince: Double? { state.withLock { $0.behind?.since } }

    /// When the monitor last noticed that it may have missed events.
    var gapEnd: Double { state.withLock { $0.gapEnd } }

    func noteGap() { state.withLock { $0.gapEnd = clock() } }

    /// Call it about every second.
    ///
    /// - Parameters:
    ///   - hasRead: Whether the events that have arrived are read.
    ///   - isBacklogged: Whether further ones wait in the broker.
    func advance(hasRead: Bool, isBacklogged: Bool = false) {
        let now = clock()
        state.withLock { state in
            // After the process has stood still, its first batch has only some of the waiting events.
            let isLate = now - (state.advanced ?? now) > 3 || now - (state.horizon ?? now) > 10
            if isBacklogged || isLate { state.behind = (state.heard(now), now) }
            state.advanced = now
            if hasRead { state.horizon = now }
            guard let behind = state.behind, now - behind.last >= 2 else { return }
            state.behind = nil
            state.resume(after: behind.since, now: now)
        }
    }

    /// Why none come, as far as the broker says it.
    var deafness: String? { state.withLock { $0.deafness } }

    /// Until `listen` is called, nobody dies of silence.
    func deafen(_ reason: String? = nil) {
        let now = clock()
        state.withLock { state in
            state.deafSince = state.deafSince ?? now
            state.deafness = reason ?? state.deafness
        }
    }

    func listen() {
        let now = clock()
        state.withLock { state in
            guard let since = state.deafSince else { return }
            (state.deafSince, state.deafness) = (nil, nil)
            state.resume(after: since, now: now)
        }
    }

    // MARK: Watching

    /// What has changed since the last time, those among it of whom nothing is heard any more.
    func changes() -> [(worker: String, change: Change)] {
        let now = clock()
        return state.withLock { state in
            let heard = state.heard(now)
            for name in state.members.keys where state.members[name]?.dies(at: heard) == true {
                if let death = state.members[name]?.death { state.changes.append((name, .died(death))) }
                state.changes.append((name, .gone))
                // That is when it happened, whatever was found out later.
                let heard = state.members[name]?.lastHeard ?? now
                state.annotations.append(Annotation(time: heard, kind: .worker, subject: name, text: "fell silent"))
            }
            defer { state.changes = [] }
            return state.changes
        }
    }

    /// What became of workers since the last time, for charts.
    func annotations() -> [Annotation] {
        state.withLock { state in
            defer { state.annotations = [] }
            return state.annotations
        }
    }

    /// Those that were heard of since the last time, to be written down.
    func touched() -> [WorkerTable.Entry] {
        state.withLock { state in
            defer { state.touched = [] }
            return state.touched.compactMap { state.members[$0]?.entry }
        }
    }

    /// Forgets those of whom nothing was heard for so long.
    ///
    /// - Parameter age: Seconds.
    /// - Returns: All that were forgotten since the last time, in whatever way.
    func forget(silentFor age: Double) -> [String] {
        let now = clock()
        return state.withLock { state in
            for (name, member) in state.members
            where now - member.lastHeard > age && !member.isAlive(at: state.heard(now)) {
                state.members[name] = nil
                state.forgotten.append(name)
            }
            defer { state.forgotten = [] }
            return state.forgotten
        }
    }

    /// Lets those go of whom nothing was heard for longest, some at once, since looking for them is not free.
    private func shrink(_ state: inout State) {
        guard state.members.count > WorkerTable.maxWorkers else { return }
        let surplus = state.members.count - WorkerTable.maxWorkers + WorkerTable.maxWorkers / 50
        for member in state.members.values.sorted(by: { $0.lastHeard < $1.lastHeard }).prefix(surplus) {
            state.members[member.name] = nil
            state.forgotten.append(member.name)
        }
    }
}
