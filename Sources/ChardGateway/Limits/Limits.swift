import CeleryWorker

/// The limits of each client, across all replicas.
final class Limits: GatewayPart {
    /// Lua functions that `TaskLedger` puts in front of its scripts, so that a request is admitted and recorded atomically.
    ///
    /// `prefix` starts the client's keys, `limits` is `argument(for:)`, `now` is Redis' time in milliseconds, and `tasks`
    /// is a list of `{id = …, environment = …}`. `admit` returns nothing, or a reason and the milliseconds until a retry.
    /// `refund` is called for admitted tasks that the broker did not confirm. Neither is called if `limits` is empty.
    static let functions = """
        local function admit(prefix, limits, now, tasks) end
        local function refund(prefix, limits, now, tasks) end
        """

    init(_ site: GatewaySite) {}

    /// The client's limits for the scripts. Empty if it has none.
    func argument(for client: GatewayClient) -> String { "" }

    func makeRoom(after reason: String, for client: GatewayClient, in gateway: Gateway) async throws -> Bool { false }

    /// The response to a reason that `admit` has returned.
    func problem(_ reason: String, retryAfter: Duration, client: GatewayClient) -> Problem {
        Problem(.rateLimited, reason, retryAfter: retryAfter)
    }

    /// Called for every authenticated request except those that send tasks, before its handler.
    func admit(_ request: GatewayRequest, to endpoint: Endpoint) async throws {}
}
