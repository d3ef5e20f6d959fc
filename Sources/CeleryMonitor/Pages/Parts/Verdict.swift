/// Whether the system is well, and if not, what needs attention: one line and a list.
struct Verdict: Sendable {
    struct Line: Sendable {
        /// A class of style.css: `note`, `warning`, `critical`.
        var severity: String
        var text: String
        var advice: String
        var link: String?
        var since: FormattedTime?

        init(_ trouble: Troubles.Trouble, now: Double) {
            severity = Verdict.name(trouble.severity)
            text = trouble.text
            advice = Line.sentence(trouble.advice)
            link = trouble.link
            since = Format.time(trouble.since, now: now)
        }

        /// With a capital and a full stop.
        private static func sentence(_ text: String) -> String {
            guard let last = text.last else { return "" }
            return text.prefix(1).uppercased() + text.dropFirst() + (".!?".contains(last) ? "" : ".")
        }
    }

    /// All that needs attention.
    let troubles: [Troubles.Trouble]
    var verdictClass: String
    /// The gravest cause.
    var verdictTitle: String
    var verdictLink: String?
    var verdictText: String
    var verdictSince: FormattedTime?
    /// The next gravest.
    var findings: [Line]
    /// The others, and what they are together.
    var others: [Line]
    var othersText: String
    var silenced: [Line]
    var silencedText: String

    /// How many are told at once; a person in trouble reads no more.
    private static let most = 5

    /// - Parameter elsewhere: What is wrong at further brokers.
    init(_ monitor: Monitor, findings: [Finding], elsewhere: [Troubles.Trouble] = [], now: Double) {
        var found = findings
        let workers = monitor.fleet.workers
        let alive = workers.count(where: \.isAlive)
        if alive == 0 {
            found.append(monitor.fleet.deafness.map(Self.unheard) ?? Self.noWorkers(workers))
        }
        let troubles = Troubles(
            findings: found,
            alerts: monitor.alerts.firing.filter { !$0.isAcknowledged },
            silences: monitor.alerts.silences,
            now: now
        )
        let open = Troubles.sorted(troubles.open + elsewhere)
        self.troubles = open
        let worst = open.first.flatMap { $0.severity > Finding.Severity.note ? $0 : nil }
        let lines = open.map { Line($0, now: now) }
        let isHeadline = worst != nil
        self.findings = Array(lines.prefix(Self.most).dropFirst(isHeadline ? 1 : 0))
        others = Array(lines.dropFirst(Self.most))
        othersText = "\(Format.count(others.count)) more"
        silenced = troubles.silent.map { trouble, silence in
            var line = Line(trouble, now: now)
            let reason = silence.reason.isEmpty ? "." : ": \(silence.reason)"
            line.advice = "Silenced until \(Format.time(silence.until, now: now).text) by \(silence.who)\(reason)"
            return line
        }
        silencedText = "\(Format.count(silenced.count)) silenced"
        if let worst, let line = lines.first {
            verdictClass = Self.name(worst.severity)
            verdictTitle = line.text.hasSuffix(".") ? String(line.text.dropLast()) : line.text
            (verdictLink, verdictText, verdictSince) = (line.link, line.advice, line.since)
        } else {
            verdictClass = "good"
            verdictTitle = "No problems"
            verdictText = "\(Format.number(alive, "worker")) online."
        }
    }

    private static func unheard(_ reason: String) -> Finding {
        Finding(
            severity: .critical,
            text: "Not receiving events, so workers cannot be shown: \(Format.short(reason, 300))",
            advice:
                "Check that the broker is running, and that its user can read the celeryev exchange and declare "
                    + "celeryev.* queues.",
            link: "/workers"
        )
    }

    private static func noWorkers(_ workers: [WorkerStatus]) -> Finding {
        workers.isEmpty
            ? Finding(
                severity: .warning,
                text: "No workers seen",
                advice: "Start a worker with events: chard worker -E, or celery -A app worker -E.",
                link: "/workers"
            )
            : Finding(
                severity: .critical,
                text: "No workers are online; the last of \(Format.count(workers.count)) was seen "
                    + Format.ago(Format.now - (workers.map(\.lastHeard).max() ?? 0)),
                advice: "Check that the workers are running and can reach the broker.",
                link: "/workers"
            )
    }

    static func name(_ severity: Finding.Severity) -> String {
        switch severity {
        case .note: "note"
        case .warning: "warning"
        case .critical: "critical"
        }
    }
}
