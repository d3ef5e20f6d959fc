import CeleryWorker
import ChardWeb
import NIOCore
import NIOHTTP1

/// Decides who a caller is and what it may do.
final class Access: GatewayPart {
    let clock: any EngineClock
    private let authenticator: Authenticator
    private let proxies: TrustedProxies
    private let denials: DenialLog

    init(_ context: GatewayContext) throws {
        let settings = context.settings.access
        guard !settings.clients.isEmpty else {
            throw GatewayError("cannot start the gateway: it would deny every request; add a client to gateway.clients")
        }
        clock = context.clock
        let keys = APIKeyStore(context)
        authenticator = Authenticator(settings, logger: context.logger, timeout: context.settings.timeout, clock: clock)
        {
            try await keys.find($0)
        }
        proxies = TrustedProxies(settings.proxies, setting: "gateway.proxies", logger: context.logger)
        denials = DenialLog(context.celery)
    }

    func run(in gateway: Gateway) async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.denials.run() }
            if proxies.hasHosts { group.addTask { await self.proxies.run() } }
        }
    }

    /// Called for every request below `/v1`, before its body is read.
    func authenticate(_ head: RequestHead) async throws -> GatewayClient {
        try await authenticator.client(for: head.header("Authorization"), now: clock.seconds)
    }

    /// Why a request's credentials are no longer valid. Nil if they are, or if an outage prevents the check.
    func lapse(of head: RequestHead) async -> Problem? {
        do { _ = try await authenticate(head) } catch { return error as? Problem }
        return nil
    }

    /// Called for every task before it is routed. It adds the client's tenant.
    func authorize(_ submission: inout TaskSubmission, of request: GatewayRequest) throws {
        let policy = request.client.policy
        try policy.authorize(&submission.call, tenant: submission.tenant)
        if let session = submission.call.options.sessionID { try policy.authorize(session: session) }
    }

    /// Records a denial that happens outside a request.
    func noteDenial(of client: GatewayClient, _ subject: String, reason: String) {
        denials.add(
            DenialTally.Denial(client: client.name, address: "gateway", request: subject, status: 403, detail: reason)
        )
    }

    /// Called for every 401, 403, 413 and 429 response.
    func noteDenial(_ problem: Problem, of head: RequestHead, client: GatewayClient?) {
        let forwarded = head.headers["X-Forwarded-For"]
        let address = proxies.client(
            peer: head.peer?.ipAddress ?? "",
            forwardedFor: forwarded.isEmpty ? nil : forwarded.joined(separator: ",")
        )
        denials.add(
            DenialTally.Denial(
                client: client?.name,
                address: address,
                request: String(decoding: "\(head.method) \(head.path)".utf8.prefix(300), as: UTF8.self),
                status: problem.kind.status,
                detail: String(decoding: problem.detail.utf8.prefix(600), as: UTF8.self)
            )
        )
    }
}
