import CeleryWorker
import ChardRedis
import ProcessEngine

/// Starts the process of one authorized request.
///
/// An idempotency key determines the process ID, so PostgreSQL admits one process per key, whatever happens to a replica.
struct ProcessStarter: Sendable {
    let processes: ClientProcesses
    private let request: GatewayRequest
    private let id: String
    private let webhook: String?
    private var process: ProcessStart

    private static let keyReused = Problem(
        .keyReused,
        "the idempotency key has started a process with a different request; use a new key"
    )

    /// Checks the request against the client's policy.
    init(_ request: GatewayRequest) throws {
        let client = request.client
        let body = request.body
        let name = body["process"]?.stringValue ?? ""
        var input = body["input"] ?? [:]
        try client.policy.authorize(process: name)
        try client.policy.authorize(input: &input)

        process = ProcessStart(name, input: input.mapValue ?? [:], project: client.processAccess.project)
        if let text = body["version"]?.stringValue { process.version = try Self.versionRange(text) }

        webhook = body["webhook"]?.stringValue
        if let webhook { try request.gateway.webhooks.check(webhook, of: request) }
        id = request.idempotencyKey.map { TaskID.named("gateway \(client.name) \($0)") } ?? TaskID.make()
        processes = try request.processes
        self.request = request
    }

    private static func versionRange(_ text: String) throws(Problem) -> VersionRange {
        guard let range = VersionRange(text) else {
            throw Problem(.invalid, "version must be a version or a range, such as 2.1.0 or ^2", pointer: "/version")
        }
        return range
    }

    /// Starts the process, or returns the one that an earlier request with the same idempotency key has started.
    func start() async throws -> ProcessDetails {
        if request.idempotencyKey != nil {
            if let existing = try await processes.details(id) {
                try await verifyRepeat()
                return existing
            }
            try await claimKey()
        }

        try await chargeQuota()
        do {
            // The webhook is stored first, so that no process exists without it.
            if let webhook { try await webhookQueue.register([(subject, webhook)]) }
            try await submit()
        } catch {
            await undoStart(after: error)
            throw error
        }
        return try await processes.require(id)
    }

    /// Throws unless this request equals the one that has started the existing process.
    private func verifyRepeat() async throws {
        // After `gateway.retention` Redis has forgotten the request, and the engine still compares the input.
        try await submit()
        try await claimKey()
    }

    private func chargeQuota() async throws {
        do {
            try await request.gateway.limits.countStart(by: request.client)
        } catch let denial as Problem {
            await forgetKey()
            throw denial
        }
    }

    /// Refunds the quota. The webhook and the key are removed only after a rejection, because after any other error the
    /// process may exist.
    private func undoStart(after error: any Error) async {
        await request.gateway.limits.refundStart(by: request.client)
        guard let problem = error as? Problem, problem.kind == .invalid else { return }
        _ = try? await webhookQueue.drop([subject], olderThan: .zero)
        await forgetKey()
    }

    private var webhookQueue: WebhookQueue { request.gateway.webhooks.queue(of: request.client) }
    private var subject: WebhookSubject { WebhookSubject(.process, id) }
    private var redisKey: String { request.gateway.context.prefix(of: request.client.name) + "process-key:\(id)" }

    private func submit() async throws {
        do {
            _ = try await processes.withEngine { try await $0.start(process, id: id) }
        } catch is ProcessConflict {
            throw Self.keyReused
        } catch let error where error is ProcessRefusal || error is TemplateError {
            throw Problem(.invalid, "\(error)")
        }
    }

    /// Binds the idempotency key to this request's body, and throws if it belongs to another body.
    private func claimKey() async throws {
        let context = request.gateway.context
        let fingerprint = IdempotencyKey(id, body: request.body).fingerprint
        let arguments: [any RedisArgument] = [fingerprint, Int(context.settings.retention / .milliseconds(1))]
        let reply = try await context.redis.evaluate(
            GatewayScripts.claimProcessKey,
            keys: [redisKey],
            arguments: arguments
        )
        guard reply.integer == 1 else { throw Self.keyReused }
    }

    /// Lets the client use the key of a rejected request for a corrected one.
    private func forgetKey() async {
        guard request.idempotencyKey != nil else { return }
        _ = try? await request.gateway.context.redis.send(RedisCommand("DEL", key: redisKey))
    }
}
