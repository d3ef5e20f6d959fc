import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDurableProcesses
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// Queries the durable processes for the alert rules. If a query fails, no alert fires or resolves.
struct ProcessGatherer: Sendable {
    /// Only the newest are read.
    private static let most = 100

    let engine: ProcessEngine
    let dependencies: DependencyWatch
    let shown: RedactedProcesses
    /// Seconds since 1970.
    let now: Double

    func stuck() async -> [AlertInputs.ProcessAtIssue]? {
        var filter = ProcessFilter()
        filter.statuses = [.stuck]
        return await ask { [filter] in try await shown.processes(filter, limit: Self.most) }?.map(atIssue)
    }

    func decisions() async -> [AlertInputs.Decision]? {
        await ask { try await engine.approvals(limit: Self.most) }?.map {
            .init(
                process: $0.process.displayID,
                title: "\($0.process.name) \($0.process.version)",
                step: $0.step,
                role: $0.role ?? "anybody",
                since: $0.since.secondsSince1970,
                topic: Self.topic($0.process)
            )
        }
    }

    /// One query per audience, so that no audience crowds out another. Processes that ended before the retention of
    /// notifications are ignored.
    func ended(_ status: ProcessState.Status, for audiences: [AlertAudience]) async -> [AlertInputs.ProcessAtIssue]? {
        let since = Timestamp(microsecondsSince1970: Int64((now - AlertPost.maxAge) * 1e6))
        var found: OrderedDictionary<String, AlertInputs.ProcessAtIssue> = [:]
        for audience in Set(audiences) {
            let processes = await ask {
                let ended = try await engine.ended(
                    as: status,
                    since: since,
                    names: audience.processes.map(\.text),
                    projects: audience.projects,
                    limit: Self.most
                )
                return try await shown.summaries(ended)
            }
            guard let processes else { return nil }
            for process in processes { found[process.id] = atIssue(process) }
        }
        return Array(found.values)
    }

    private func ask<Answer: Sendable>(_ body: @escaping @Sendable () async throws -> Answer) async -> Answer? {
        try? await dependencies.ask(.processes, body)
    }

    private func atIssue(_ process: ProcessSummary) -> AlertInputs.ProcessAtIssue {
        .init(
            id: process.displayID,
            title: "\(process.name) \(process.version)",
            // Alerts are stored and sent unencrypted, and a reason may quote the input.
            reason: engine.celery.configuration.encryption.keys == nil
                ? Format.short(process.reason ?? "", 300) : "see the process for the reason",
            topic: Self.topic(process)
        )
    }

    private static func topic(_ process: ProcessSummary) -> AlertTopic {
        AlertTopic(process: process.name, project: process.project)
    }
}
