import CeleryProtocol
import CeleryWorker
import ChardMemory
import ChardTestClock
import ChardTestHistory
import OrderedCollections
import Synchronization
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardClient
@testable import ChardHistory
@testable import ChardMonitorModel

/// A real monitor hears a fleet through lost, late and reordered events, and is restarted. Whatever it says about a
/// task or a worker is true or unknown, and it shows no secret. A task that it saw die keeps the headline from being
/// green.
struct TruthTests {
    /// One process of the monitor. The test does the work of its loops.
    private final class Process {
        let monitor: Monitor
        let feed: EventFeed
        var poller: WorkerPoller
        var queues: QueueReconciler
        /// Replies that wait for the events before them.
        var replies: (list: [WorkerListing], due: Double)?
        /// The tasks that it showed as running, with their names, when their worker was killed.
        var witnessed: Set<String> = []

        init(_ path: String, _ clock: VirtualClock, send: @escaping WorkerPoller.Send) async throws {
            monitor = try Monitor.inMemory(clock: clock, historyPath: path)
            feed = EventFeed(monitor)
            poller = WorkerPoller(monitor, send: send)
            queues = QueueReconciler(monitor)
            monitor.catalog.record(["gate.enrol [acks_late=False]"], from: "w0")
            monitor.fleet.restore(try await monitor.history.knownWorkers())
            _ = await feed.take(EventInbox.Batch(notes: [.connected(monitor.now)]))
        }

        func look(at truth: TrueFleet) async throws {
            _ = try await FleetWatch(monitor: monitor).takeChanges()
            try await monitor.history.remember(monitor.fleet.touched())
            if let (list, due) = replies {
                guard monitor.now >= due else { return }
                try await monitor.reconcileTasks(with: list)
            }
            replies = try await poller.pollDueWorkers().map { ($0, monitor.now + 2) }
            var broker = BrokerPicture()
            broker.time = monitor.now
            broker.queues = [
                FindingsTests.queue("celery") {
                    $0.ready = truth.ready
                    $0.unacknowledged = truth.unacknowledged
                }
            ]
            try await queues.reconcile(with: broker)
        }
    }

    private final class Shared: Sendable {
        let truth: Mutex<TrueFleet>
        init(seed: UInt64) { truth = Mutex(TrueFleet(seed: seed)) }
    }

    /// - Parameter seed: With an even one, single events are also lost without any sign.
    @Test(arguments: 1...8 as ClosedRange<UInt64>) func whatItSaysIsTrueOrUnknown(seed: UInt64) async throws {
        try await Fixture.withFolder { folder in
            let clock = VirtualClock()
            let shared = Shared(seed: seed)
            let losesEvents = seed % 2 == 0
            var random = SeededNumbers(state: ~seed)
            var process = Process?.none
            var waiting = [CeleryMap]()
            var downUntil = Int.random(in: 0...30, using: &random)
            var slowUntil = 0
            var calmSince = 0
            for second in 0..<330 {
                clock.jump(by: .seconds(1))
                let isCalm = second >= 200
                let events = shared.truth.withLock { $0.step(now: clock.seconds, isCalm: isCalm) }
                let truth = shared.truth.withLock { $0 }
                if !isCalm, second >= slowUntil, random.chance(0.01) {
                    slowUntil = second + .random(in: 5...30, using: &random)
                }
                if !isCalm, random.chance(0.012) {
                    process?.monitor.history.resign()
                    process = nil
                    waiting = []
                    downUntil = second + .random(in: 1...30, using: &random)
                }
                if second < max(downUntil, slowUntil) { calmSince = second }
                guard second >= downUntil else { continue }
                if process == nil {
                    process = try await Process(folder + "/history", clock) { command, names in
                        shared.truth.withLock { $0.replies(to: command.rawValue, from: names) }
                    }
                }
                guard let process else { continue }
                for task in truth.tasks where task.state == "LOST" && task.changed == clock.seconds {
                    let known = try await process.monitor.history.task(task.id)
                    guard let known, known.state == "STARTED", !known.isOrphaned, known.name != nil else { continue }
                    process.witnessed.insert(task.id)
                }
                waiting += events.filter { !losesEvents || $0["uuid"] == nil || !random.chance(0.05) }
                // A slow monitor reads a few events at a time. Otherwise some arrive a second late.
                let count =
                    second >= slowUntil
                    ? waiting.count - .random(in: 0...min(2, events.count), using: &random) : second % 5 == 0 ? 3 : 0
                var batch = EventInbox.Batch(events: waiting.prefix(max(0, count)).shuffled(using: &random))
                waiting.removeFirst(batch.events.count)
                if second < slowUntil { batch.notes = [.paused(from: clock.seconds - 5, to: clock.seconds)] }
                if !batch.events.isEmpty { _ = await process.feed.take(batch) }
                process.monitor.fleet.advance(hasRead: second >= slowUntil)
                try await process.look(at: truth)
                checkWorkers(process.monitor, truth, second)
                guard second % 10 == 9 else { continue }
                try await checkTasks(process.monitor, truth, isSettled: !losesEvents && second - calmSince > 25, second)
                if second - calmSince > 25 { try await checkLosses(process, truth, isComplete: !losesEvents, second) }
            }
            let monitor = try #require(process).monitor
            let truth = shared.truth.withLock { $0 }
            for task in truth.tasks where task.state == "STARTED" && monitor.now - task.changed > 70 {
                let known = try await monitor.history.task(task.id)
                #expect(
                    known.map { monitor.phase(of: $0, now: monitor.now) } == .running && known?.name != nil,
                    "\(task)"
                )
            }
            // Only an empty queue shows that a received task has gone.
            clock.jump(by: .seconds(300))
            var queues = History.Queues()
            if truth.unacknowledged == 0 {
                queues.sizes = ["celery": 0]
                queues.empty = ["celery"]
            }
            _ = try await monitor.history.loseSight(outside: queues, at: monitor.now, gapEnd: 0)
            try await checkTasks(monitor, truth, isSettled: !queues.empty.isEmpty, 330)
        }
    }

    private func checkWorkers(_ monitor: Monitor, _ truth: TrueFleet, _ second: Int) {
        var situation = Situation(now: monitor.now)
        situation.workers = monitor.fleet.workers.filter { truth.workers.contains($0.name) }
        let blamed = FindingRules.lostWorkers(situation) + FindingRules.clocks(situation)
        #expect(blamed.isEmpty, "at \(second) s")
    }

    /// - Parameter isComplete: Whether all events arrive, so that a missing end cannot look like a loss.
    private func checkLosses(_ process: Process, _ truth: TrueFleet, isComplete: Bool, _ second: Int) async throws {
        let monitor = process.monitor
        let reported = Set(try await monitor.history.lostTasks(named: nil, until: monitor.now))
        let lost = truth.tasks.filter { $0.state == "LOST" }
        if isComplete { #expect(reported.isSubset(of: lost.map(\.id)), "at \(second) s") }
        let due = process.witnessed.intersection(lost.filter { monitor.now - $0.changed > 25 }.map(\.id))
        #expect(due.isSubset(of: reported), "at \(second) s")
        guard !due.isEmpty else { return }
        try await monitor.work.applyRules(monitor, broker: BrokerPicture(), reports: [:])
        let incidents = Incidents(findings: monitor.work.findings, alerts: [], silences: [], now: monitor.now)
        #expect(incidents.open.contains { $0.severity > .note && $0.text.contains("lost with") }, "at \(second) s")
    }

    /// - Parameter isSettled: Whether the monitor has had time to learn of what happened 25 seconds ago.
    private func checkTasks(_ monitor: Monitor, _ truth: TrueFleet, isSettled: Bool, _ second: Int) async throws {
        let records = try await monitor.history.tasks(TaskFilter(), after: nil, limit: 1000).tasks
        for record in records {
            let task = try #require(truth.tasks.first { $0.id == record.id })
            let texts = [record.kwargs, record.result, record.exception, record.traceback].compactMap(\.self)
            #expect(!texts.joined().contains("SECRET"), "at \(second) s: \(record)")
            let phase = monitor.phase(of: record, now: monitor.now)
            // `checkLosses` judges these.
            if phase == .lost { continue }
            guard phase.isFinal || phase != .unknown && isSettled && monitor.now - task.changed > 25 else { continue }
            #expect(phase == TaskPhase(state: task.state), "at \(second) s: \(task)")
        }
    }
}
