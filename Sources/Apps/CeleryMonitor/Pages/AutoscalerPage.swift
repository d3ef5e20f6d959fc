import ChardHistory
import ChardMonitorModel

/// The autoscaler: how many replicas each service has and why, what is measured, what was decided, and who leads.
struct AutoscalerPage: Page {
    struct Model: Sendable {
        var isEmpty: Bool
        var leader: String?
        var isDryRun: Bool
        var problem: String?
        var advice: String?
        var figures: [Figure]
        var ranges: [TimeRange.Choice]
        var charts: [ChartModel]
        var services: [ScaledServiceRow]
        var rules: [ScalingRuleRow]
        var decisions: [DecisionRow]
        /// Whose decisions are shown; nil: all.
        var chosen: String?
        var allQuery: String
        var olderQuery: String?
        var autoscalers: [Scaler]
    }

    struct Scaler: Sendable {
        var scalerName: String
        var scalerState: String
        var scalerKind: String
        var isDry: Bool
        var heard: FormattedTime
    }

    static let path = "/autoscaler"
    static let template = "autoscaler"
    static let section: Section? = .autoscaler
    private static let mostDecisions = 50

    private let range: TimeRange
    private let filter: DecisionFilter

    init(_ request: PageRequest) throws(PageError) {
        range = TimeRange(request)
        filter = DecisionFilter(service: request.value("service"), before: request.value("before").flatMap(Double.init))
    }

    var topics: Set<Topic> { [.autoscaler] }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let scalers = try await monitor.history.autoscalers()
        let leader = scalers.first { $0.isLeader }
        let decisions = try await monitor.history.decisions(filter, limit: Self.mostDecisions + 1)
        let today = try await monitor.history.decisions(DecisionFilter(since: now - 86_400), limit: 1000)
        let shown = decisions.prefix(Self.mostDecisions)
        let (problem, advice) = Self.problem(scalers, monitor.commands.chard, now)
        return Model(
            isEmpty: scalers.isEmpty && decisions.isEmpty && filter == DecisionFilter(),
            leader: leader.flatMap { $0.isAlive(at: now) ? $0.name : nil },
            isDryRun: leader?.isDryRun ?? false,
            problem: problem,
            advice: advice,
            figures: Self.figures(leader?.services ?? [], today),
            ranges: range.choices(keeping: filter.service.map { [("service", $0)] } ?? []),
            charts: try await charts(monitor, now),
            services: (leader?.services ?? []).map { ScaledServiceRow($0, query: query([("service", $0.name)])) },
            rules: (leader?.services ?? []).compactMap { ScalingRuleRow($0) },
            decisions: shown.map { DecisionRow($0, now: now) },
            chosen: filter.service,
            allQuery: query([]),
            olderQuery: decisions.count > shown.count
                ? shown.last.map { last in
                    query((filter.service.map { [("service", $0)] } ?? []) + [("before", "\(last.time)")])
                } : nil,
            autoscalers: scalers.map { Self.scaler($0, leads: $0 == leader, now) }
        )
    }

    /// Never empty, for an empty one leads nowhere else than here.
    private func query(_ fields: [(key: String, value: String)]) -> String {
        Format.query(fields + [("range", range.rawValue)])
    }

    private static func problem(_ scalers: [AutoscalerStatus], _ chard: String, _ now: Double) -> (String?, String?) {
        guard let newest = scalers.map(\.heard).max() else { return (nil, nil) }
        guard scalers.contains(where: { $0.isAlive(at: now) }) else {
            return (
                "No autoscaler has reported for \(Format.duration((now - newest).rounded())).",
                "Replica counts will not change. Start one with \(chard) autoscale. Showing the last report."
            )
        }
        guard !scalers.contains(where: { $0.isLeader && $0.isAlive(at: now) }) else { return (nil, nil) }
        return (
            "No autoscaler is the leader.",
            "The running autoscalers are waiting for the lock. If its owner crashed, the lock takes a while to expire."
        )
    }

    private static func figures(_ services: [ScaledService], _ today: [DecisionRecord]) -> [Figure] {
        let replicas = services.reduce(0) { $0 + $1.replicas }
        let running = services.reduce(0) { $0 + ($1.running ?? $1.replicas) }
        let full = services.filter { $0.replicas >= $0.maximum && $0.maximum > $0.minimum }
        let applied = today.count(where: \.isApplied)
        let failed = today.count { $0.error != nil }
        let refused = today.count { !$0.isApplied && !$0.isDryRun && $0.error == nil }
        return [
            Figure("Replicas", Format.count(replicas), under: "\(Format.count(running)) running"),
            Figure(
                "At maximum",
                Format.count(full.count),
                under: full.first?.name ?? "all can scale up",
                kind: full.isEmpty ? "" : "warning"
            ),
            Figure("Changes", Format.count(applied), under: "in 24 hours"),
            Figure(
                "Failed",
                Format.count(failed),
                under: refused > 0 ? "and \(Format.count(refused)) rejected, in 24 hours" : "in 24 hours",
                kind: failed > 0 ? "critical" : ""
            ),
        ]
    }

    private func charts(_ monitor: Monitor, _ now: Double) async throws -> [ChartModel] {
        let (from, to) = range.bounds(now: now)
        let samples = try await monitor.history.replicas(from: from, to: to, step: range.step)
        // Both charts begin with the first sample.
        let first = min(samples.map(\.time).min() ?? from, to - Double(ChartModel.minPoints) * range.step)
        let times = stride(from: from, to: to, by: range.step).filter { $0 + range.step > first }
        return [
            .highest(
                "Replicas",
                note: "requested",
                kind: .steps,
                samples.map { ($0.service, $0.time, Double($0.replicas)) },
                times: times,
                step: range.step
            ),
            .highest(
                "Backlog",
                note: "messages",
                kind: .line,
                samples.compactMap { one in one.waiting.map { (one.service, one.time, $0) } },
                times: times,
                step: range.step
            ),
        ]
    }

    private static func scaler(_ status: AutoscalerStatus, leads: Bool, _ now: Double) -> Scaler {
        let isAlive = status.isAlive(at: now)
        return Scaler(
            scalerName: status.name,
            scalerState: !isAlive ? "not reporting" : leads ? "leader" : "standby",
            scalerKind: !isAlive ? "off" : leads ? "good" : "note",
            isDry: status.isDryRun,
            heard: Format.time(status.heard, now: now)
        )
    }
}
