import CeleryWorker
import ChardCrypto
import ChardServices
import ChardWeb
import Foundation
import ProcessEngine

/// Finds the ended tasks and processes of one client, and queues their webhooks.
struct WebhookWatch: Sendable {
    let client: GatewayClient
    let queue: WebhookQueue
    let gateway: Gateway
    let troubles: FailureTracker

    private static let batch = 200
    private static let maxBodyBytes = 1 << 20

    func run() async {
        await BackgroundLoop("checking webhooks", every: .milliseconds(250), for: gateway.context.celery) { _ in
            let subjects = try await queue.subjectsToCheck(limit: Self.batch)
            for (kind, subjects) in Dictionary(grouping: subjects, by: \.kind) {
                do {
                    try await check(subjects, kind)
                } catch  where !Task.isCancelled {
                    troubles.note("reading the \(kind.rawValue) states for webhooks", error)
                }
            }
            troubles.review()
            return subjects.count == Self.batch ? .zero : nil
        }.run()
    }

    private func check(_ subjects: [WebhookSubject], _ kind: WebhookSubject.Kind) async throws {
        var missing: [WebhookSubject] = []
        var ended: [(WebhookSubject, CeleryValue)] = []
        switch kind {
        case .task:
            let views = try await gateway.tasks.views(of: subjects.map(\.id), client: client.name, in: gateway)
            for (subject, view) in zip(subjects, views) {
                if let view, view.hasEnded { ended.append((subject, view.resource)) }
                if view == nil { missing.append(subject) }
            }
        case .process:
            let processes = try gateway.processes.of(client, in: gateway)
            let found = try await processes.summaries(of: subjects.map(\.id))
            for subject in subjects {
                if found[subject.id] == nil { missing.append(subject) }
                if found[subject.id]?.status.isOver == true, let details = try await processes.details(subject.id),
                    details.summary.status.isOver
                {
                    ended.append((subject, ProcessResource.full(details)))
                }
            }
        }
        try await withThrowingDiscardingTaskGroup { group in
            for (subject, resource) in ended {
                group.addTask {
                    let body = Self.body(subject, resource)
                    try await queue.enqueue(
                        subject,
                        body: gateway.context.celery.configuration.encryption.keys?.encrypt(body) ?? body
                    )
                }
            }
        }
        guard !missing.isEmpty else { return }
        for subject in try await queue.drop(missing, olderThan: .seconds(60) + gateway.context.settings.timeout * 4) {
            gateway.context.logger.warning(
                "dropped the webhook of \(subject) of client \(client.name): the request failed, or the record has expired"
            )
        }
    }

    static func body(_ subject: WebhookSubject, _ resource: CeleryValue) -> [UInt8] {
        let now = Timestamp(microsecondsSince1970: Int64(Date().timeIntervalSince1970 * 1_000_000))
        var event: CeleryMap = [
            "type": .string("\(subject.kind.rawValue).ended"), "timestamp": .string(now.iso), "id": .string(subject.id),
            "data": resource,
        ]
        let whole = StrictJSON.bytes(.map(event))
        guard whole.count > maxBodyBytes else { return whole }
        event["data"] = .null
        return StrictJSON.bytes(.map(event))
    }
}
