import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDurableProcesses
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// Queries the durable processes for the alert rules. If a query fails, no alert fires or resolves.
struct ProcessGatherer: Sendable {
    /// Each query reads at most this many processes.
    private static let maxProcesses = 100

    let engine: ProcessEngine
    let dependencies: DependencyWatch
    let shown: RedactedProcesses
    /// Seconds since 1970.
    let now: Double

    func stuck() async -> [AlertInputs.ProcessAtIssue]? {
        var filter = ProcessFilter()
        filter.statuses = [.stuck]
        return await ask { [filter] in try await shown.processes(filter, limit: Self.maxProcesses) }?.map(atIssue)
    }

    func decisions() async -> [AlertInputs.Decision]? {
        await ask { try await engine.approvals(limit: Self.maxProcesses) }?.map { approval in
            AlertInputs.Decision(
                process: approval.process.displayID,
                title: "\(approval.process.name) \(approval.process.version)",
                step: approval.step,
                role: approval.role ?? "anybody",
                since: approval.since.secondsSince1970,
                topic: Self.topic(approval.process)
            )
        }
    }

    /// The processes that have ended with this status, within the time for which notifications are kept.
    ///
    /// Each audience has its own query, so that none crowds out another.
    func ended(_ status: ProcessState.Status, for audiences: [AlertAudience]) async -> [AlertInputs.ProcessAtIssue]? {
        let since = Timestamp(microsecondsSince1970: Int64((now - AlertPost.maxAge) * 1e6))
        var processesByID: OrderedDictionary<String, AlertInputs.ProcessAtIssue> = [:]
        for audience in Set(audiences) {
            let processes = await ask {
                let ended = try await engine.ended(
                    as: status,
                    since: since,
                    names: audience.processes.map(\.text),
                    projects: audience.projects,
                    limit: Self.maxProcesses
                )
                return try await shown.summaries(ended)
            }
            guard let processes else { return nil }
            for process in processes { processesByID[process.id] = atIssue(process) }
        }
        return Array(processesByID.values)
    }

    private func ask<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async -> Value? {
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
