import ChardClient
import ChardIO

/// The turns of one server, under the rules of `turn_take.lua`. Times are in milliseconds.
struct MemoryTurns: Sendable {
    private struct Claim {
        var priority: Int
        var since: Int
        var tenant: String
    }

    private struct Worker {
        var time: Int
        var held: Int
        var claim: Claim?
    }

    private var workers: [String: Worker] = [:]
    /// When each tenant has had its last turn.
    private var served: [String: Int] = [:]
    /// How many turns in a row have passed an earlier claim.
    private var passes = 0

    mutating func take(_ request: TurnRequest, now: Int) -> Int {
        workers = workers.filter { $0.key != request.worker && now - $0.value.time < request.lease.milliseconds }
        let own = Claim(
            priority: request.priority,
            since: now - request.waited.milliseconds,
            tenant: request.tenant
        )
        let free = request.maxCalls - request.held - workers.values.reduce(0) { $0 + $1.held }
        let rivals = workers.values.filter { now - $0.time < request.claimLifetime.milliseconds }.compactMap(\.claim)
        let behind = rivals.filter { !goes($0, before: own) }

        guard request.wanted > 0, free > rivals.count - behind.count else {
            workers[request.worker] = Worker(time: now, held: request.held, claim: request.wanted > 0 ? own : nil)
            return 0
        }
        passes = behind.contains { $0.since < own.since } ? passes + 1 : 0
        served[own.tenant] = now
        let granted = min(request.wanted, max(1, free - rivals.count))
        workers[request.worker] = Worker(time: now, held: request.held + granted)
        return granted
    }

    private func goes(_ a: Claim, before b: Claim) -> Bool {
        guard passes < TurnLimits.maxPasses else { return a.since < b.since }
        return (b.priority, served[a.tenant] ?? 0, a.since) < (a.priority, served[b.tenant] ?? 0, b.since)
    }
}

extension MemoryHolds {
    package func takeTurns(_ request: TurnRequest) async throws -> Int {
        try await perform { state, now in state.turns[request.server, default: MemoryTurns()].take(request, now: now) }
    }

    package func markBusy(_ waits: [BusyServer], for time: Duration) async throws {
        try await perform { state, now in
            for wait in waits { state.busy[wait] = max(state.busy[wait] ?? 0, now + time.milliseconds) }
        }
    }

    package func busyServers() async throws -> [BusyServer] {
        try await perform { state, now in state.busy.filter { $0.value >= now }.map(\.key) }
    }
}
