import CeleryWorker
import ChardServices
import ChardWeb
import Foundation
import ProcessEngine

/// Finds the ended tasks and processes of one client, and queues their webhooks.
struct WebhookWatch: Sendable {
    /// The outcome of reading the states of some subjects. Those that are still running are in neither list.
    private struct Findings {
        var ended: [(subject: WebhookSubject, resource: CeleryValue)] = []
        var missing: [WebhookSubject] = []
    }

    let client: GatewayClient
    let queue: WebhookQueue
    let gateway: Gateway
    let failures: FailureTracker

    private static let batchSize = 200
    private static let maxBodyBytes = 1 << 20
    private static let checkInterval = Duration.milliseconds(250)
    /// A request is assumed to end within this time in addition to its calls to the broker and Redis.
    private static let requestMargin = Duration.seconds(60)

    func run() async {
        await BackgroundLoop("checking webhooks", every: Self.checkInterval, for: gateway.context.celery) { _ in
            let hasMore = try await checkBatch()
            // A backlog is worked off without a pause.
            return hasMore ? .zero : nil
        }.run()
    }

    /// Checks the subjects that are due. An outage of one kind of subject does not delay the other kind.
    ///
    /// - Returns: Whether more subjects may be due.
    private func checkBatch() async throws -> Bool {
        let subjects = try await queue.claimChecks(limit: Self.batchSize)
        for (kind, subjects) in Dictionary(grouping: subjects, by: \.kind) {
            do {
                try await check(subjects, of: kind)
            } catch {
                if Task.isCancelled { throw error }
                failures.note("reading the \(kind.rawValue) states for webhooks", error)
            }
        }
        failures.review()
        return subjects.count == Self.batchSize
    }

    private func check(_ subjects: [WebhookSubject], of kind: WebhookSubject.Kind) async throws {
        let findings =
            switch kind {
            case .task: try await readTasks(subjects)
            case .process: try await readProcesses(subjects)
            }

        try await withThrowingDiscardingTaskGroup { group in
            for (subject, resource) in findings.ended {
                group.addTask {
                    let body = gateway.context.encryptedIfConfigured(Self.body(subject, resource))
                    try await queue.enqueue(subject, body: body)
                }
            }
        }
        if !findings.missing.isEmpty { try await drop(findings.missing) }
    }

    private func readTasks(_ subjects: [WebhookSubject]) async throws -> Findings {
        let views = try await gateway.tasks.views(of: subjects.map(\.id), client: client.name)
        var findings = Findings()
        for (subject, view) in zip(subjects, views) {
            guard let view else {
                findings.missing.append(subject)
                continue
            }
            if view.hasEnded { findings.ended.append((subject, view.resource)) }
        }
        return findings
    }

    private func readProcesses(_ subjects: [WebhookSubject]) async throws -> Findings {
        let processes = try gateway.processes.of(client, in: gateway)
        let summaries = try await processes.summaries(of: subjects.map(\.id))
        var findings = Findings()
        for subject in subjects {
            guard let summary = summaries[subject.id] else {
                findings.missing.append(subject)
                continue
            }
            guard summary.status.isOver else { continue }
            if let details = try await processes.details(subject.id), details.summary.status.isOver {
                findings.ended.append((subject, ProcessResource.full(details)))
            }
        }
        return findings
    }

    /// Removes the webhooks of subjects that do not exist, unless their request may still be running.
    private func drop(_ subjects: [WebhookSubject]) async throws {
        let longestRequest = Self.requestMargin + gateway.context.settings.timeout * GatewayServer.maxCallsPerRequest
        for subject in try await queue.drop(subjects, olderThan: longestRequest) {
            gateway.context.logger.warning(
                "dropped the webhook of \(subject) of client \(client.name): the request failed, or the record has expired"
            )
        }
    }

    /// The body of a webhook. Its `data` is null if the body would otherwise be too large.
    static func body(_ subject: WebhookSubject, _ resource: CeleryValue) -> [UInt8] {
        let now = Timestamp(microsecondsSince1970: Int64(Date().timeIntervalSince1970 * 1_000_000))
        var event: CeleryMap = [
            "type": .string("\(subject.kind.rawValue).ended"),
            "timestamp": .string(now.iso),
            "id": .string(subject.id),
            "data": resource,
        ]
        let whole = StrictJSON.bytes(.map(event))
        guard whole.count > maxBodyBytes else { return whole }
        event["data"] = .null
        return StrictJSON.bytes(.map(event))
    }
}
