import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// A worker in the fleet, and when it counts as dead.
struct FleetMember: Sendable {
    var name: String
    /// On this machine's clock, as all times here; seconds since 1970.
    var lastHeard = 0.0
    /// When this monitor first heard its current process.
    private var firstHeard = 0.0
    /// When this monitor could hear it again, after a time when it could hear nobody.
    var expectedSince = 0.0
    /// Since when it has been heard without interruption.
    private var heardSince = 0.0
    var drift = 0.0
    /// Seconds; Celery takes 60 where none is told.
    var frequency = 60.0
    var pid: Int?
    var software: String?
    var app: String?
    var appVersion: String?
    var active: Int?
    var processed: Int?
    var load: [Double] = []
    var isOffline = false
    var counts = EventCounts()
    /// Whether it tells of its tasks; nil: it has run none since this monitor hears it.
    private(set) var areEventsOn: Bool?
    private var wasAlive = false
    private var hasHeartbeats = false
    /// The process that had its name before `pid`.
    private var formerPid: Int?
    /// Until then, it counts as two processes that share a name.
    private var sharedUntil = 0.0
    /// Since its last heartbeat.
    private var hasToldOfTasks = false
    /// Tasks that its heartbeats have counted since its last task event, and when that number last grew.
    private var unreportedTasks = 0
    private var lastUnreported = 0.0
    /// What was told before does not count: events that were on their way when somebody switched them.
    private var eventsSwitched = 0.0
    /// The last one under this name, unless it was disproved.
    private(set) var death: WorkerDeath?
    /// By its own clock: the time of its newest event, and the last time at which it ran no task.
    private(set) var lastEvent = 0.0
    private var lastIdle = 0.0
    /// Workers may tell any number; sums of such must not overflow.
    private static let mostTasks = 1 << 48
    /// Seconds after which unreported tasks no longer count: events may have been enabled since.
    private static let unreportedLifetime = 60.0

    init(name: String) { self.name = name }

    init(_ entry: WorkerTable.Entry) {
        name = entry.name
        lastHeard = entry.heard
        pid = entry.pid
        software = entry.software
        isOffline = entry.isOffline
        counts = entry.counts
        // It is not known whether it is there; nobody has listened.
        frequency = 0
    }

    /// Twice the interval of its heartbeats (`celery/events/state.py` HEARTBEAT_EXPIRE_WINDOW).
    func isAlive(at now: Double) -> Bool { !isOffline && now < max(lastHeard, expectedSince) + 2 * frequency }

    func status(at now: Double) -> WorkerStatus {
        var status = WorkerStatus(name: name)
        (status.isAlive, status.isOffline, status.isShared) = (isAlive(at: now), isOffline, now < sharedUntil)
        (status.lastHeard, status.firstHeard, status.heardSince) = (lastHeard, firstHeard, heardSince)
        (status.drift, status.frequency, status.pid, status.software) = (drift, frequency, pid, software)
        (status.active, status.processed, status.load, status.counts) = (active, processed, load, counts)
        (status.app, status.appVersion, status.areEventsOn) = (app, appVersion, areEventsOn)
        let isUnreported = areEventsOn == false && now - lastUnreported < Self.unreportedLifetime
        status.unreportedTasks = isUnreported ? unreportedTasks : 0
        return status
    }

    /// Somebody has switched its events on or off.
    mutating func switchEvents(_ areOn: Bool, now: Double) {
        (areEventsOn, eventsSwitched) = (areOn, now)
        // The next heartbeat also counts tasks that ran before the switch.
        (hasToldOfTasks, unreportedTasks) = (areOn, 0)
    }

    var entry: WorkerTable.Entry {
        var entry = WorkerTable.Entry(name: name, heard: lastHeard, pid: pid, software: software)
        (entry.isOffline, entry.counts) = (isOffline, counts)
        return entry
    }

    /// - Returns: What that means for its tasks.
    mutating func hear(_ type: String, _ event: CeleryMap, now: Double, isWorkerEvent: Bool) -> Fleet.Change? {
        let time = TaskEventReading.time(event["timestamp"], now: now)
        // The former process can finish its shutdown after the new one has started.
        if type == "worker-offline", let formerPid, event["pid"]?.intValue == formerPid { return nil }
        let former = self
        let isReset = isWorkerEvent && isReset(type, event)
        let isRestarted = takePid(type, event, now: now, isWorkerEvent: isWorkerEvent) || isReset
        lastEvent = max(lastEvent, time)
        if isWorkerEvent { judgeDeath(type, event, after: former, isRestarted: isRestarted, time: time) }
        if firstHeard == 0 || isRestarted || type == "worker-online" {
            (firstHeard, areEventsOn, unreportedTasks) = (now, nil, 0)
        }
        // Its task events may have been lost while the monitor was not listening.
        if lastHeard < expectedSince { hasToldOfTasks = true }
        lastHeard = now
        if frequency <= 0 { frequency = 60 }
        guard type != "worker-offline" else {
            defer { (isOffline, wasAlive, active) = (true, false, 0) }
            return isOffline ? nil : .gone
        }
        let wasGone = !wasAlive
        if wasGone || isRestarted { heardSince = now }
        (isOffline, wasAlive) = (false, true)
        if isWorkerEvent {
            takeHeartbeat(event)
        } else if areEventsOn == true || now > eventsSwitched + 3 {
            (areEventsOn, hasToldOfTasks, unreportedTasks) = (true, true, 0)
        }
        if isRestarted { return .restarted(time) }
        if now < sharedUntil {
            // Neither process knows all tasks of this name.
            active = nil
            return wasGone ? .back : nil
        }
        if type == "worker-heartbeat", active == 0 { return .idle(time) }
        return wasGone ? .back : nil
    }

    /// A worker that runs a task in its main process may send nothing but that task's events.
    mutating func hearCustom(_ event: CeleryMap, now: Double) {
        if isAlive(at: now), let pid, event["pid"]?.intValue == pid { lastHeard = now }
    }

    /// What a person would say had happened; nil: nothing.
    ///
    /// - Parameter known: As it was before that event; nil: nobody had heard of it.
    func news(since known: FleetMember?, _ type: String) -> String? {
        guard let known else { return type == "worker-online" ? "came" : nil }
        if isOffline { return known.isOffline ? nil : "stopped" }
        if let pid, let old = known.pid, pid != old, lastHeard >= sharedUntil {
            guard let software, let before = known.software, software != before else { return "restarted" }
            return "restarted with \(software), before \(before)"
        }
        if known.isOffline { return "came back" }
        // Of one that was only written down nobody knows whether it was silent.
        return known.wasAlive || known.frequency <= 0 ? nil : "is heard of again"
    }

    /// Whether it is dead now and was not before.
    mutating func dies(at now: Double) -> Bool {
        guard wasAlive, !isAlive(at: now) else { return false }
        death = death(at: now)
        (wasAlive, active) = (false, nil)
        return true
    }

    /// Includes a silence that `dies` has not noticed yet.
    func death(at now: Double) -> WorkerDeath? {
        guard wasAlive, !isAlive(at: now), hasHeartbeats else { return death }
        var death = end(pid: pid)
        death?.isSilence = true
        return death
    }

    /// The death of its current process. Nil if the ends of its tasks would not have been seen.
    private func end(pid: Int?) -> WorkerDeath? {
        guard areEventsOn != false else { return nil }
        // A heartbeat's count can miss a task that is just starting.
        return WorkerDeath(starts: min(lastIdle - 1, lastEvent)...lastEvent, lastHeard: lastHeard, pid: pid)
    }

    /// Records or disproves a death after a worker's own event.
    ///
    /// - Parameter former: As it was before the event.
    private mutating func judgeDeath(
        _ type: String,
        _ event: CeleryMap,
        after former: FleetMember,
        isRestarted: Bool,
        time: Double
    ) {
        let isShared = former.lastHeard < sharedUntil
        if isRestarted, type == "worker-online", former.wasAlive, !isShared {
            death = former.end(pid: former.pid == pid ? nil : former.pid)
        } else if isRestarted, former.pid == pid {
            death?.pid = nil
        } else if pid != nil, death?.pid == pid {
            death = nil
        }
        // Celery's workers say goodbye before their tasks have finished, and Chard's after.
        if type == "worker-offline", !isShared, software?.hasPrefix("chard ") == true { death = end(pid: nil) }
        if !isShared, isRestarted || type == "worker-heartbeat" && event["active"] == 0 { lastIdle = time }
    }

    /// Whether its count of tasks begins again. In a container, a new process has the same pid.
    private func isReset(_ type: String, _ event: CeleryMap) -> Bool {
        guard let processed, let new = event["processed"]?.intValue, event["pid"]?.intValue == pid else { return false }
        return type == "worker-online" ? new == 0 || new < processed : !wasAlive && new < processed
    }

    /// Whether another process has this name now.
    private mutating func takePid(_ type: String, _ event: CeleryMap, now: Double, isWorkerEvent: Bool) -> Bool {
        hasHeartbeats = hasHeartbeats || isWorkerEvent
        // Other events may come from a child process.
        guard isWorkerEvent || type == "task-received" && !hasHeartbeats, let new = event["pid"]?.intValue, new != pid
        else { return false }
        // The former process still runs, so its tasks were not lost.
        let isShared = new == formerPid && type == "worker-heartbeat"
        if isShared {
            if now >= sharedUntil { wasAlive = false }
            sharedUntil = now + 3 * frequency
        }
        (formerPid, pid) = (pid, new)
        return formerPid != nil && !isShared
    }

    private mutating func takeHeartbeat(_ event: CeleryMap) {
        if let seconds = event["freq"]?.doubleValue, seconds > 0, seconds < 86_400 { frequency = seconds }
        active = event["active"]?.intValue.map { min(max($0, 0), Self.mostTasks) } ?? active
        let before = processed
        processed = event["processed"]?.intValue.map { min(max($0, 0), Self.mostTasks) } ?? processed
        // Events of tasks may come up to a second later than the heartbeat that counts these.
        if unreportedTasks > 0 { areEventsOn = false }
        if let before, let processed, processed > before, !hasToldOfTasks {
            (unreportedTasks, lastUnreported) = (min(unreportedTasks + processed - before, Self.mostTasks), lastHeard)
        }
        hasToldOfTasks = false
        if let numbers = event["loadavg"]?.arrayValue {
            load = numbers.prefix(3).compactMap(\.doubleValue).filter(\.isFinite)
        }
        let parts = ["sw_ident", "sw_ver", "sw_sys"].compactMap { event[$0]?.stringValue }
        if !parts.isEmpty { software = TaskEventReading.cut(parts.joined(separator: " "), to: 200) }
        app = event["app"]?.stringValue.map { TaskEventReading.cut($0, to: 200) }
        appVersion = event["app_version"]?.stringValue.map { TaskEventReading.cut($0, to: 200) }
    }
}
