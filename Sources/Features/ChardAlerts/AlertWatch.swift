import CeleryWorker
import Logging
import Synchronization

/// Looks at the rules every few seconds, keeps what is firing, and tells those who are to know.
///
/// Of several monitors on one history only the writer looks and tells; the others show what it has written.
final class AlertWatch: Sendable {
    /// What is shown of the rules: the newest readings of each.
    typealias Readings = [String: [AlertReading]?]

    private struct State {
        var states: AlertStates
        var silences: [AlertSilence] = []
        var readings: Readings = [:]
        /// When the rules were looked at last; seconds since 1970.
        var looked = 0.0
        /// What is stored has been read: nothing is overwritten by what this process does not know.
        var isLoaded = false
        var isWriter = false
    }

    /// At the same time.
    private static let maxSilences = 1000

    let settings: AlertSettings
    let post: AlertPost
    private let gatherer = AlertGatherer()
    private let state: Mutex<State>
    private let logger: Logger
    private let clock: any EngineClock

    init(_ settings: AlertSettings, changes: ChangeHub, logger: Logger, clock: any EngineClock) {
        self.clock = clock
        self.settings = settings
        self.logger = logger
        post = AlertPost(settings.receivers, logger: logger, clock: clock) { changes.announce(.alerts) }
        state = Mutex(State(states: AlertStates(resolveAfter: settings.resolveAfter)))
    }

    /// The gravest first.
    var firing: [FiringAlert] {
        state.withLock { state in
            state.states.alerts.values.filter { alert in
                alert.phase == .firing && !AlertRules.events.contains(alert.rule)
            }.map(\.firing).sorted {
                ($1.severity, $0.since, $0.rule, $0.subject) < ($0.severity, $1.since, $1.rule, $1.subject)
            }
        }
    }

    /// Those that fire, without those that only wait for `resolve_after`.
    var ongoing: [FiringAlert] {
        let recovered = state.withLock { Set($0.states.alerts.values.filter { $0.goodSince != nil }.map(\.key)) }
        return firing.filter { !recovered.contains($0.key) }
    }

    /// Those that fire and that somebody should look at: nobody has acknowledged or silenced them.
    var open: [FiringAlert] {
        let (now, silences) = (clock.seconds, silences)
        return firing.filter { alert in
            !alert.isAcknowledged && !silences.contains { $0.covers(alert.key, at: now) }
        }
    }

    /// Those that are bad and not yet for long enough.
    var pending: [Alert] {
        state.withLock { $0.states.alerts.values.filter { $0.phase == .pending } }.sorted {
            ($0.since, $0.rule, $0.subject) < ($1.since, $1.rule, $1.subject)
        }
    }

    var silences: [AlertSilence] { state.withLock { $0.silences }.sorted { $0.until < $1.until } }

    var readings: Readings { state.withLock { $0.readings } }

    /// When the rules were looked at last; seconds since 1970, 0: not yet.
    var looked: Double { state.withLock { $0.looked } }

    /// Whether this process looks at the rules; else it shows what another one has found.
    var isWriter: Bool { state.withLock { $0.isWriter } }

    // MARK: Running

    /// Looks until it is cancelled.
    func run(_ monitor: Monitor) async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await self.post.run { await self.forget($0, $1, monitor) } }
            group.addTask {
                while !Task.isCancelled {
                    await self.look(monitor)
                    try? await self.clock.sleep(for: .seconds(self.settings.interval))
                }
            }
        }
    }

    private func forget(_ notice: AlertNotice, _ notifier: String, _ monitor: Monitor) async {
        do {
            try await monitor.history.forget(notice, notifier)
        } catch {
            logger.error(
                "cannot record a notification by \(notifier) as delivered, so a restart will resend it: \(error)"
            )
        }
    }

    private func look(_ monitor: Monitor) async {
        let isWriter = monitor.history.isWriter && settings.isEnabled
        do {
            // Whoever does not write, or writes from now on, knows what the writer has stored.
            let isLoaded = state.withLock { $0.isLoaded && $0.isWriter == isWriter }
            if !isLoaded || !isWriter { try await load(monitor, isWriter) }
            guard isWriter else { return }
            let now = clock.seconds
            // A server that hangs must not delay the alert about it.
            let inputs = await Impatience.$current.withValue(Impatience(limit: .seconds(5))) {
                await gatherer.gather(monitor, settings, now: now)
            }
            try await step(inputs, monitor)
        } catch {
            if !Task.isCancelled { logger.error("cannot evaluate the alert rules: \(error)") }
        }
    }

    private func load(_ monitor: Monitor, _ isWriter: Bool) async throws {
        let (alerts, silences) = try await monitor.history.alerts()
        let undelivered =
            isWriter
            ? try await monitor.history.undelivered(since: clock.seconds - AlertPost.maxAge, by: post.names) : [:]
        let isDifferent = state.withLock { state in
            var states = AlertStates(alerts, resolveAfter: settings.resolveAfter)
            if isWriter { states.keepOnly(Set(AlertRules.all.map { $0.name })) }
            let isDifferent = states.alerts != state.states.alerts
            state.states = states
            state.silences = silences
            state.isLoaded = true
            state.isWriter = isWriter
            return isDifferent
        }
        post.restore(undelivered)
        if isDifferent || !undelivered.isEmpty { monitor.changes.announce(.alerts) }
    }

    private func step(_ inputs: AlertInputs, _ monitor: Monitor) async throws {
        let now = inputs.now
        let (changes, notices) = state.withLock { state in
            var all = AlertStates.Changes()
            for rule in AlertRules.all {
                let settings = self.settings.rules[rule.name] ?? rule.defaults
                let readings = settings.isEnabled ? rule.readings(inputs, settings) : []
                state.readings[rule.name] = .some(readings)
                let changes = state.states.step(rule, settings, readings, now: now) {
                    rule.mayEnd($0, inputs, settings)
                }
                all.fired += changes.fired
                all.resolved += changes.resolved
                all.isChanged = all.isChanged || changes.isChanged
            }
            state.looked = now
            let silences = state.silences.filter { $0.until > now }
            all.isChanged = all.isChanged || silences != state.silences
            state.silences = silences
            let (fired, resolved) = Self.news(all, &state, now)
            all.resolved.removeAll { AlertRules.events.contains($0.rule) }
            return (all, post.notices(of: fired, resolved, at: now).mapValues(addressed))
        }
        // What is told is stored first, so that it is told even when this process ends before it has been.
        if changes.isChanged || !notices.isEmpty {
            do {
                guard try await save(monitor, past: changes.resolved, notices: notices) else { return }
            } catch {
                if !Task.isCancelled { logger.error("cannot store alerts, but notifications are still sent: \(error)") }
            }
            monitor.changes.announce(.alerts)
        }
        post.tell(notices)
    }

    /// With our address, and the name of the broker.
    private func addressed(_ notice: AlertNotice) -> AlertNotice {
        var notice = notice
        notice.link = settings.link.map { "\($0)/alerts" }
        notice.broker = settings.broker
        return notice
    }

    /// What is to be told: those who fire and of whom nobody knows, and those who are over and of whom somebody knew.
    private static func news(
        _ changes: AlertStates.Changes,
        _ state: inout State,
        _ now: Double
    ) -> (fired: [FiringAlert], resolved: [PastAlert]) {
        let silences = state.silences
        func isSilent(_ key: AlertKey) -> Bool { silences.contains { $0.covers(key, at: now) } }
        let untold = state.states.alerts.values.filter { $0.phase == .firing && !$0.isTold && !isSilent($0.key) }
        state.states.told(untold.map(\.key))
        let fired = untold.map(\.firing).sorted {
            ($1.severity, $0.since, $0.subject) < ($0.severity, $1.since, $1.subject)
        }
        return (fired, changes.resolved.filter { $0.wasTold && !AlertRules.events.contains($0.rule) })
    }

    private func save(
        _ monitor: Monitor,
        past: [PastAlert] = [],
        notices: [String: AlertNotice] = [:]
    ) async throws -> Bool {
        let (alerts, silences) = state.withLock { (Array($0.states.alerts.values), $0.silences) }
        return try await monitor.history.store(alerts, silences, past: past, notices: notices)
    }

    // MARK: What operators do

    /// - Throws: `PageError` when it does not fire, or another monitor looks at the rules.
    func acknowledge(_ key: AlertKey, by who: String, _ monitor: Monitor) async throws {
        try expectWriter()
        guard state.withLock({ $0.states.acknowledge(key, by: who) }) else {
            throw PageError.notFound("\(key.rule) \(key.subject) is not firing")
        }
        _ = try await save(monitor)
        monitor.changes.announce(.alerts)
    }

    /// - Parameter silence: Until now or earlier: it ends.
    func silence(_ silence: AlertSilence, _ monitor: Monitor) async throws {
        try expectWriter()
        try state.withLock { state in
            var silences = state.silences.filter { $0.rule != silence.rule || $0.subject != silence.subject }
            if silence.until > clock.seconds {
                guard silences.count < Self.maxSilences else {
                    throw PageError.badRequest(
                        "the limit of \(Self.maxSilences) silences is reached; end some, or silence a whole rule"
                    )
                }
                silences.append(silence)
            }
            state.silences = silences
        }
        _ = try await save(monitor)
        monitor.changes.announce(.alerts)
    }

    /// Tells all notifiers that it is only a test.
    func test(now: Double) -> [AlertPost.Status] {
        let notice = addressed(AlertNotice(testAt: now))
        post.tell(Dictionary(post.names.map { ($0, notice) }) { $1 })
        return post.status
    }

    private func expectWriter() throws {
        guard isWriter else {
            throw PageError.unavailable("another monitor evaluates these alerts; use that monitor instead")
        }
    }
}

struct FiringAlert: Sendable, Hashable, Codable {
    /// The rule's name, as in the settings.
    var rule: String
    /// What it is about: a queue, a worker, …; empty for the whole.
    var subject: String
    var severity: Finding.Severity
    /// One line: what is wrong, with the figure.
    var text: String
    var advice: String
    /// Seconds since 1970.
    var since: Double
    /// Somebody said that he knows.
    var isAcknowledged: Bool
    var topic: AlertTopic?

    var key: AlertKey { AlertKey(rule: rule, subject: subject) }
}
