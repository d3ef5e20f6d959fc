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
        if let text = body["version"]?.stringValue {
            process.version = VersionRange(text)
            guard process.version != nil else {
                throw Problem(
                    .invalid,
                    "version must be a version or a range, such as 2.1.0 or ^2",
                    pointer: "/version"
                )
            }
        }

        webhook = body["webhook"]?.stringValue
        if let webhook { try request.gateway.webhooks.check(webhook, of: request) }
        id = request.idempotencyKey.map { TaskID.named("gateway \(client.name) \($0)") } ?? TaskID.make()
        processes = try request.processes
        self.request = request
    }

    /// Starts the process, or returns the one that an earlier request with the same idempotency key has started.
    func start() async throws -> ProcessDetails {
        let gateway = request.gateway
        let client = request.client
        if request.idempotencyKey != nil {
            if let existing = try await processes.details(id) {
                // After `gateway.retention` Redis has forgotten the request, and the engine still compares the input.
                try await submit()
                try await claimKey()
                return existing
            }
            try await claimKey()
        }

        do {
            try await gateway.limits.start(by: client)
        } catch let denial as Problem {
            await forgetKey()
            throw denial
        }

        do {
            // The webhook is stored first, so that no process exists without it.
            if let webhook { try await gateway.webhooks.queue(of: client).register([(subject, webhook)]) }
            try await submit()
        } catch {
            await gateway.limits.refundStart(by: client)
            if (error as? Problem)?.kind == .invalid {
                _ = try? await gateway.webhooks.queue(of: client).drop([subject], olderThan: .zero)
                await forgetKey()
            }
            throw error
        }
        return try await processes.require(id)
    }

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
