import ChardIO
import ChardRedis

extension FlowStore {
    private var busyKey: String { "\(prefix)busy" }

    func takeTurns(_ request: TurnRequest) async throws -> Int {
        let reply = try await client.evaluate(
            FlowScripts.takeTurns,
            keys: ["\(prefix)turns:\(request.server)", "\(prefix)served:\(request.server)"],
            arguments: [
                request.worker, request.maxCalls, request.held, request.wanted, request.priority, request.tenant,
                request.waited.milliseconds, request.lease.milliseconds, request.claimLifetime.milliseconds,
                TurnLimits.maxPasses,
            ]
        )
        return reply.integer ?? 0
    }

    func markBusy(_ waits: [BusyServer], for time: Duration) async throws {
        var arguments: [any RedisArgument] = [time.milliseconds]
        for wait in waits { arguments.append(wait.text) }
        _ = try await client.evaluate(FlowScripts.markBusyServers, keys: [busyKey], arguments: arguments)
    }

    func busyServers() async throws -> [BusyServer] {
        let reply = try await client.evaluate(FlowScripts.listBusyServers, keys: [busyKey])
        return (reply.array ?? []).compactMap { $0.text.flatMap(BusyServer.init) }
    }
}
