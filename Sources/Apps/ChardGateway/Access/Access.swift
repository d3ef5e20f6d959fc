import CeleryWorker
import ChardWeb
import NIOCore
import NIOHTTP1

/// Decides who a caller is and what it may do.
final class Access: GatewayPart {
    /// The audit log keeps at most this many bytes of a request's method and path, and of a problem's detail.
    private static let maxRequestBytes = 300
    private static let maxDetailBytes = 600

    let clock: any EngineClock
    private let authenticator: Authenticator
    private let proxies: TrustedProxies
    private let denials: DenialLog

    init(_ context: GatewayContext) throws {
        let settings = context.settings.access
        guard !settings.clients.isEmpty else {
            throw GatewayError("cannot start the gateway: it would deny every request; add a client to gateway.clients")
        }
        if let overlap = context.settings.tenantOverlaps.first {
            throw GatewayError("cannot start the gateway: \(overlap)")
        }
        clock = context.clock
        let keys = APIKeyStore(context)
        authenticator = Authenticator(
            settings,
            logger: context.logger,
            timeout: context.settings.timeout,
            clock: clock,
            findKey: { try await keys.find($0) }
        )
        proxies = TrustedProxies(settings.proxies, setting: "gateway.proxies", logger: context.logger)
        denials = DenialLog(context.celery)
    }

    func run(in gateway: Gateway) async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.denials.run() }
            if proxies.hasHosts { group.addTask { await self.proxies.run() } }
        }
    }

    /// Finds the client of a request. It is called for every request below `/v1`, before the body is read.
    func authenticate(_ head: RequestHead) async throws -> GatewayClient {
        try await authenticator.client(for: head.header("Authorization"), now: clock.seconds)
    }

    /// Why a waiting request's credentials are no longer valid. Nil if they are, or if an outage prevents the check.
    func credentialFailure(of head: RequestHead) async -> Problem? {
        do {
            _ = try await authenticate(head)
            return nil
        } catch {
            return error as? Problem
        }
    }

    /// Checks a task against its client's policy before it is routed, and adds the client's tenant.
    func authorize(_ submission: inout TaskSubmission, of request: GatewayRequest) throws {
        let policy = request.client.policy
        let parameters = request.gateway.tasks.tenantParameters(of: submission.call.name)
        try policy.authorize(&submission.call, tenant: submission.tenant, parameters: parameters)
        if let session = submission.call.options.sessionID { try policy.authorize(session: session) }
    }

    /// Records a denial that happens outside a request.
    func noteDenial(of client: GatewayClient, _ subject: String, reason: String) {
        denials.add(
            DenialTally.Denial(client: client.name, address: "gateway", request: subject, status: 403, detail: reason)
        )
    }

    /// Records a request that got 401, 403, 413 or 429.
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
                request: String(
                    decoding: "\(head.method) \(head.path)".utf8.prefix(Self.maxRequestBytes),
                    as: UTF8.self
                ),
                status: problem.kind.status,
                detail: String(decoding: problem.detail.utf8.prefix(Self.maxDetailBytes), as: UTF8.self)
            )
        )
    }
}
