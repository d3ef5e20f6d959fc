import ChardAlerts
import ChardMonitorModel

/// The Overview's headline: the root cause, its fix, its effects, and any other problems.
struct Verdict: Sendable {
    struct Line: Sendable {
        /// A class of style.css: `note`, `warning`, `critical`.
        var severity: String
        var text: String
        var advice: String
        var link: String?
        var since: FormattedTime?

        init(_ trouble: Incidents.Incident, _ commands: AppCommands, now: Double) {
            severity = Verdict.name(trouble.severity)
            // Other texts may begin with a name, whose case matters.
            let isWord = ["the ", "cannot ", "broker ", "service ", "memory "].contains { trouble.text.hasPrefix($0) }
            text = isWord ? Line.sentence(trouble.text) : trouble.text
            advice = Line.sentence(commands.completing(trouble.advice))
            link = trouble.link
            since = Format.time(trouble.since, now: now)
        }

        /// With a capital and a full stop.
        private static func sentence(_ text: String) -> String {
            guard let last = text.last else { return "" }
            let isName = text.hasPrefix("chard ") || text.prefix { $0 != " " }.contains("@")
            return (isName ? text : text.prefix(1).uppercased() + text.dropFirst()) + (".!?".contains(last) ? "" : ".")
        }
    }

    /// All that needs attention.
    let troubles: [Incidents.Incident]
    /// `good`, `unknown`, `warning` or `critical`.
    var verdictClass: String
    var verdictTitle: String
    var verdictText: String
    var verdictSince: FormattedTime?
    /// The page that helps, and the text of its button.
    var verdictLink: String?
    var verdictLinkText = ""
    /// The page of a task that shows the traceback.
    var verdictExample: String?
    /// Offered to operators instead of the link.
    var verdictFix: Finding.Fix?
    /// What the headline's cause explains.
    var effects: [Line] = []
    var effectsText = ""
    /// The next most severe problems.
    var findings: [Line]
    var others: [Line]
    var othersText: String
    var silenced: [Line]
    var silencedText: String

    /// Problems that are shown unfolded, including the headline.
    private static let most = 4
    private static let mostListed = 50

    /// - Parameter elsewhere: The problems of further brokers.
    init(_ monitor: Monitor, findings: [Finding], elsewhere: [Incidents.Incident] = [], now: Double) {
        let workers = monitor.fleet.workers
        let alive = workers.count(where: \.isAlive) + monitor.quietWorkers.count
        let unheard = monitor.fleet.deafness.map { Self.unheard($0, isRedis: monitor.broker.redis != nil) }
        let absence = unheard ?? (alive == 0 && !monitor.mayNotHaveHeardWorkers ? Self.noWorkers(workers) : nil)
        self.init(
            Incidents(
                findings: findings + (absence.map { [$0] } ?? []),
                alerts: monitor.alerts.ongoing.filter { !$0.isAcknowledged },
                silences: monitor.alerts.silences,
                now: now
            ),
            elsewhere: elsewhere,
            dependencies: monitor.dependencies.all,
            workers: alive,
            commands: monitor.commands,
            now: now
        )
        let deepest = monitor.broker.picture.queues.filter { $0.backlog?.text != nil }.max { $0.ready < $1.ready }
        if verdictClass == "good", let deepest, let text = deepest.backlog?.text {
            verdictText += " Queue \(deepest.name): \(Format.count(deepest.ready)) waiting, \(text)."
        }
    }

    init(
        _ troubles: Incidents,
        elsewhere: [Incidents.Incident] = [],
        dependencies: [DependencyStatus],
        workers: Int,
        commands: AppCommands = AppCommands(),
        now: Double
    ) {
        let open = Incidents.sorted(troubles.open + elsewhere)
        self.troubles = open
        let worst = open.first.flatMap { $0.severity > Finding.Severity.note ? $0 : nil }
        let lines = open.prefix(Self.most).map { Line($0, commands, now: now) }
        findings = Array(lines.dropFirst(worst == nil ? 0 : 1))
        // The effects of other causes are kept, but out of the way.
        let rest = open.dropFirst(Self.most) + open.dropFirst().flatMap(\.effects)
        others = rest.prefix(Self.mostListed).map { Line($0, commands, now: now) }
        othersText = "\(Format.count(rest.count)) more"
        silenced = troubles.silent.map { trouble, silence in
            var line = Line(trouble, commands, now: now)
            let reason = silence.reason.isEmpty ? "." : ": \(silence.reason)"
            line.advice = "Silenced until \(Format.time(silence.until, now: now).text) by \(silence.who)\(reason)"
            return line
        }
        silencedText = "\(Format.count(silenced.count)) silenced"
        let unknown = dependencies.filter { $0.condition.state == .unknown }
        if let worst, let line = lines.first {
            verdictClass = Self.name(worst.severity)
            verdictTitle = line.text.hasSuffix(".") ? String(line.text.dropLast()) : line.text
            (verdictLink, verdictText, verdictSince, verdictFix) = (line.link, line.advice, line.since, worst.fix)
            verdictExample = worst.example.map { "/tasks/\(Format.path($0))" }
            effects = worst.effects.map { Line($0, commands, now: now) }
            effectsText = Format.number(effects.count, "likely effect")
        } else if let first = unknown.first {
            verdictClass = "unknown"
            verdictTitle = "Not checked: \(FindingRules.list(unknown.map(\.dependency.name)))"
            (verdictLink, verdictText) = (DependenciesPage.path, first.condition.advice)
        } else {
            verdictClass = "good"
            verdictTitle = silenced.isEmpty ? "No problems" : "No problems except silenced ones"
            verdictText = "\(Format.number(workers, "worker")) online."
        }
        verdictLinkText = Section.allCases.first { $0.path == verdictLink }.map { "Open \($0.title)" } ?? "Show details"
    }

    private static func unheard(_ reason: String, isRedis: Bool) -> Finding {
        Finding(
            severity: .critical,
            text: "Not receiving events, so workers cannot be shown: \(Format.short(reason, 300))",
            advice:
                "Check that the broker is running, and that its user can "
                + (isRedis
                    ? "subscribe to the celeryev channels."
                    : "read the celeryev exchange and declare celeryev.* queues."),
            link: "/workers",
            alert: AlertKey(rule: Finding.noWorkers, subject: "")
        )
    }

    private static func noWorkers(_ workers: [WorkerStatus]) -> Finding {
        let key = AlertKey(rule: Finding.noWorkers, subject: "")
        guard let last = workers.map(\.lastHeard).max() else {
            let advice = "Start a worker with events: chard worker -E, or add -E to your Celery workers."
            return Finding(severity: .warning, text: "No workers seen", advice: advice, link: "/workers", alert: key)
        }
        return Finding(
            severity: .critical,
            text: "No workers are online",
            advice: "The last one was seen \(Format.ago(Format.now - last)). Check that the workers are running and "
                + "can reach the broker.",
            link: "/workers",
            alert: key,
            explains: [WorkerLostRule.name, NoConsumerRule.name, OldestMessageRule.name]
        )
    }

    static func name(_ severity: Finding.Severity) -> String { "\(severity)" }
}

extension Monitor {
    /// With the problems of further brokers.
    func verdict(now: Double) async -> Verdict {
        var elsewhere: [Incidents.Incident] = []
        for branch in branches {
            let path = branch.settings.urlPrefix.dropFirst(settings.urlPrefix.count)
            func moved(_ trouble: Incidents.Incident) -> Incidents.Incident {
                var trouble = trouble
                trouble.text = "\(branch.brokerName): \(trouble.text)"
                trouble.link = path + (trouble.link ?? "/")
                (trouble.fix, trouble.example, trouble.effects) = (nil, nil, trouble.effects.map(moved))
                return trouble
            }
            elsewhere += Verdict(branch, findings: await findings(branch), now: now).troubles.map(moved)
        }
        return Verdict(self, findings: await findings(self), elsewhere: elsewhere, now: now)
    }
}
