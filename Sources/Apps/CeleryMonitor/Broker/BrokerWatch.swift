import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardHTTP
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardRabbitMQManagement
import ChardRedisBroker
import Logging
import Synchronization

/// Asks the broker again and again how its queues are, and keeps the newest answer.
///
/// The management API tells everything. Where none is configured, or it does not answer, the depths of the queues of
/// queues.yaml, and of those it has told of before, come from passive declarations over AMQP.
///
/// A Redis broker is read directly. It does not see Celery's workers, so their own reports are added.
final class BrokerWatch: Sendable {
    private let management: RabbitMQManagement?
    let redis: RedisInspector?
    private let fleet: Fleet
    private let inspector: Inspector
    private let virtualHost: String
    private let catalogue: QueueCatalogue
    private let settings: MonitorSettings
    private let history: History
    private let changes: ChangeHub
    let calls: any BrokerClient
    let paused: PausedQueues
    let pauser: QueuePauser
    let findings = FindingsKeeper()
    /// By queue, what `HoldWatch` has counted last.
    let held = Mutex<[String: HeldCounts.Counts]>([:])
    private let state = Mutex(BrokerPicture())
    private let pauseUpkeep = Remembered<Void>()
    private let memory = Mutex(QueueMemory())
    private let stuckDelays = Mutex(StuckDelays())

    init(
        celery: Celery,
        settings: MonitorSettings,
        history: History,
        fleet: Fleet,
        inspector: Inspector,
        changes: ChangeHub
    ) {
        let configuration = celery.configuration
        (self.fleet, self.inspector) = (fleet, inspector)
        redis = configuration.broker.isRedis ? RedisInspector(configuration) : nil
        management = redis == nil ? RabbitMQManagement(configuration.management, timeoutAtMost: .seconds(5)) : nil
        virtualHost = configuration.broker.urls.first?.virtualHost ?? "/"
        catalogue = configuration.catalogue
        self.settings = settings
        self.history = history
        self.changes = changes
        paused = PausedQueues(celery)
        pauser = QueuePauser(celery, paused, patience: Inspector.patience)
        // A broker that is down is shown on the pages; a log line every few seconds would say it again.
        calls = celery.broker.silentClient(name: "chard monitor")
        if redis != nil { state.withLock { $0.redis = RedisServerState() } }
    }

    /// Whether the settings name a management API.
    var hasManagement: Bool { management != nil }

    /// Whether the settings give a way to measure all queues.
    var expectsMetrics: Bool { management != nil || redis != nil }

    var picture: BrokerPicture { state.withLock { $0 } }

    func queue(_ name: String) -> QueuePicture? { picture.queue(name) }

    /// Watches until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            await look()
            try? await history.clock.sleep(for: settings.brokerInterval)
        }
    }

    /// Asks once, now.
    func look() async {
        // A Redis that hangs must not stop the broker's metrics. The upkeep then continues in the background.
        try? await within(.seconds(2)) { try await self.pauseUpkeep.value(age: .zero) { await self.updatePauses() } }
        var new = await ask()
        for index in new.queues.indices { complete(&new.queues[index]) }
        new.includeBacklogs(held.withLock { $0 })
        new.findDeadLetters()
        noteNewQueues(&new)
        await findOldest(&new)
        new.queues.sort {
            ($0.isConfigured ? 0 : 1, -($0.priority ?? 0), $0.name) < (
                $1.isConfigured ? 0 : 1, -($1.priority ?? 0), $1.name
            )
        }
        state.withLock { [new] in $0 = new }
        if new.problem == nil || new.isPartial { try? await history.add(samples(new)) }
        changes.announce(.queues)
    }

    private func updatePauses() async {
        await paused.refresh()
        let now = history.clock.seconds
        for queue in paused.all.values where queue.until.map({ $0 <= now }) ?? false {
            _ = try? await pauser.resume(queue.queue)
        }
    }

    /// Whether the queue holds dead letters, so that it may be read.
    func isDeadLetterQueue(_ name: String) -> Bool { queue(name)?.isDeadLetters ?? QueueNaming.isDeadLetter(name) }

    /// What is in the queue now, over AMQP; nil when there is no such queue.
    func status(_ name: String) async throws -> QueueStatus? {
        try await calls.status(of: name, timeout: .seconds(5))
            ?? (isListedOnRedis(name) ? QueueStatus(messages: 0, consumers: 0) : nil)
    }

    /// Drops what waits in the queue and says how many messages that were; nil when there is no such queue.
    func purge(_ name: String) async throws -> Int? { try await calls.purge(name) ?? (isListedOnRedis(name) ? 0 : nil) }

    /// On Redis, an empty queue may have no key at all.
    private func isListedOnRedis(_ name: String) -> Bool { redis != nil && queue(name) != nil }

    // MARK: Asking

    private func ask() async -> BrokerPicture {
        if let redis { return await ask(redis) }
        guard let management else {
            return await askOverAMQP(
                "No management API is configured, so only the depths of the configured queues are available.",
                "Set management.url in queues.yaml or CHARD_MANAGEMENT_URL, "
                    + "for example to http://user:password@host:15672."
            )
        }
        do {
            return try await ask(management)
        } catch {
            return await askOverAMQP(
                "The management API is unavailable.",
                "Reason: \(error) Only queue depths from AMQP are shown. Check management.url "
                    + "(CHARD_MANAGEMENT_URL)."
            )
        }
    }

    private func ask(_ management: RabbitMQManagement) async throws(ManagementError) -> BrokerPicture {
        let overview = try await management.overview()
        let queues = try await management.queues(virtualHost: virtualHost)
        var new = BrokerPicture()
        new.time = history.clock.seconds
        new.version = overview.version
        new.erlangVersion = overview.erlangVersion
        new.clusterName = overview.clusterName
        new.connections = overview.objects?.connections
        new.channels = overview.objects?.channels
        new.queues = queues.map(QueuePicture.init)
        new.stuckDelays = stuckDelays.withLock { [now = new.time] in
            $0.observe(queues, now: now)
            return $0.stuck(for: 20, now: now)
        }
        do throws(ManagementError) {
            new.nodes = try await management.nodes()
        } catch {
            new.nodesProblem = error.description
        }
        new.alarms = new.nodes.flatMap(\.alarmTexts)
        return new
    }

    private func ask(_ redis: RedisInspector) async -> BrokerPicture {
        let (workers, surveyed) = (fleet.workers, inspector.surveyed)
        let hasNewWorker = workers.contains { $0.isAlive && !$0.isChard && $0.firstHeard > surveyed - 2 }
        let isSettled = inspector.hasAskedAgain
        let reports = inspector.known(age: hasNewWorker || !isSettled ? 1 : 15)
        let celery = CeleryConsumers(workers: workers, reports: reports, surveyed: surveyed, isSettled: isSettled)
        do {
            let (queues, server) = try await redis.inspect(including: Set(celery.workers.keys))
            return BrokerPicture(redis: server, queues: queues, celery: celery, time: history.clock.seconds)
        } catch {
            return lastPicture(after: error)
        }
    }

    private func lastPicture(after error: BrokerError) -> BrokerPicture {
        var last = picture
        last.isPartial = false
        last.problem = "The broker is unavailable: \(error)\("\(error)".hasSuffix("?") ? "" : ".")"
        last.advice = last.time > 0 ? "Showing the last known values." : "Start it, or check broker.url."
        return last
    }

    private func askOverAMQP(_ problem: String, _ advice: String) async -> BrokerPicture {
        let configured = (catalogue.queues + (catalogue.partitions?.queues ?? [])).flatMap { queue in
            queue.deadLetter ? [queue.name, queue.deadLetterQueue] : [queue.name]
        }
        let last = picture
        let known = Dictionary(
            last.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isExclusive }.prefix(1000).map {
                ($0.name, $0)
            },
            uniquingKeysWith: { first, _ in first }
        )
        let names = Set(configured).union(known.keys).sorted()
        var new = BrokerPicture()
        new.problem = problem
        new.advice = advice
        do {
            let (version, found) = try await calls.perform(timeout: .seconds(5)) { (queues) throws(BrokerError) in
                var found: [(name: String, status: QueueStatus)] = []
                for name in names {
                    do throws(BrokerError) {
                        found.append((name, try queues.status(of: name)))
                    } catch {
                        // It has gone, or is another connection's own.
                        guard error.closesChannel else { throw error }
                    }
                }
                return (queues.brokerVersion, found)
            }
            new.time = history.clock.seconds
            new.isPartial = true
            new.version = version.isEmpty ? nil : version
            new.queues = found.map { QueuePicture($0.name, $0.status, known: known[$0.name]) }
        } catch {
            new = lastPicture(after: error)
        }
        return new
    }

    private func noteNewQueues(_ picture: inout BrokerPicture) {
        // While the management API is away, those that it alone knows are no news when it comes.
        guard picture.problem == nil || picture.isPartial && !hasManagement else {
            picture.newQueues = self.picture.newQueues
            return
        }
        let (names, now) = (picture.queues.map(\.name), picture.time)
        picture.newQueues = memory.withLock { $0.update(names, now: now, window: DeadLettersRule.window) }
    }

    private func complete(_ queue: inout QueuePicture) {
        let configured = catalogue[queue.name]
        queue.isConfigured = configured != nil
        queue.priority = configured?.priority
        queue.isPaused = paused.all[queue.name] != nil
    }

    /// Where messages carry no time, what was taken since tells how long the one at the head has waited at least.
    ///
    /// The events would not do: by them, tasks that were purged or whose later events got lost wait for ever. Nor is
    /// anything taken out of a queue to look at it: that would mark it as redelivered.
    private func findOldest(_ picture: inout BrokerPicture) async {
        let now = picture.time
        let waiting = picture.queues.indices.filter { index in
            let queue = picture.queues[index]
            return queue.ready > 0 && !QueueNaming.isInternal(queue.name) && !queue.isDeadLetters
        }.sorted { picture.queues[$0].ready > picture.queues[$1].ready }
        let (from, gap) = (now - QueueAges.window, max(60, 3 * settings.brokerInterval.totalSeconds))
        for index in waiting.prefix(100) {
            let (queue, ready) = (picture.queues[index], picture.queues[index].ready)
            let samples = try? await history.depths(from: from, to: now, step: 10, queue: queue.name)
            guard let samples, !samples.isEmpty else { continue }
            picture.queues[index].backlog = Backlog(samples, ready: ready, now: now)
            // AMQP does not tell what is taken. On Redis, `oldest` covers only a message that stays at the front.
            guard !picture.isPartial, queue.oldest == nil || redis != nil && queue.knowsRates && picture.problem == nil
            else { continue }
            // None of these was there at the newest sample: they have just come.
            let age = QueueAges.atLeast(samples, ready: ready, now: now, gap: gap) ?? 0
            picture.queues[index].oldest = min(now - age, picture.queues[index].oldest ?? now)
            picture.queues[index].oldestIsAtLeast = true
        }
    }

    private func samples(_ picture: BrokerPicture) -> [QueueSample] {
        picture.queues.filter { !QueueNaming.isInternal($0.name) }.prefix(1000).map { queue in
            QueueSample(
                queue: queue.name,
                time: picture.time,
                ready: queue.ready,
                unacknowledged: queue.knownUnacknowledged,
                consumers: queue.consumers,
                published: queue.knownRates?.published,
                delivered: queue.knownRates?.delivered
            )
        }
    }
}
