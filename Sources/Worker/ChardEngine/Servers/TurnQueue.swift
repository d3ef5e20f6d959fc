import ChardHTTP
import ChardIO
import OrderedCollections

/// The calls of one worker that wait for the turns of servers, and the turns that it has. It has no lock, task or
/// clock. ``ServerTurns`` decides how many turns the worker gets, and this type who gets them.
struct TurnQueue {
    /// With what a call competes for a turn.
    struct Claim: Sendable {
        var queue: String
        var priority: Int
        var share: Share
        /// When a claim that is being repeated was first made. Nil for a new one.
        var since: MonotonicTime?
    }

    private struct Waiter {
        let claim: Claim
        /// The servers at which the call waits.
        var asked: [String] = []
        /// The servers that it asks one after the other, while none has a turn.
        var remaining: ArraySlice<String>
        let mayWait: Bool
    }

    private struct Server {
        var maxCalls: Int
        var held = 0
        /// The calls that wait here, the oldest claim first.
        var waiters: OrderedDictionary<Int, Claim> = [:]
        var shares = FairShares()
        /// How many turns in a row have passed a call of a lower priority.
        var passes = 0
        /// Since when the worker has waited for its next turn.
        var waitingSince: MonotonicTime?

        /// The call that goes next: by its priority, and then by its tenant's time at the server. The lower priorities
        /// still get a share.
        func next(at now: MonotonicTime) -> (id: Int, claim: Claim)? {
            var priority = highestPriority
            if passes >= PriorityDispatch.patience {
                priority = waiters.values.first { $0.priority != priority }?.priority ?? priority
            }
            let rivals = Array(waiters.lazy.filter { $0.value.priority == priority })
            return shares.first(of: rivals.map(\.value.share), at: now).map { (rivals[$0].key, rivals[$0].value) }
        }

        mutating func add(_ id: Int, _ claim: Claim, now: MonotonicTime) {
            let younger = waiters.values.reversed().prefix { $0.since ?? now > claim.since ?? now }
            waiters.updateValue(claim, forKey: id, insertingAt: waiters.count - younger.count)
            shares.addTurn(of: claim.share, at: now)
            waitingSince = waitingSince ?? claim.since
        }

        var highestPriority: Int { waiters.values.lazy.map(\.priority).max() ?? 0 }
    }

    private var servers: [String: Server] = [:]
    private var waiters: [Int: Waiter] = [:]
    /// The calls whose wait has ended, each with the server of its turn if it has one. The caller removes them.
    var answers: [(id: Int, server: String?)] = []
    /// The servers that have a new waiter or a free turn. The caller removes them.
    var changed: OrderedSet<String> = []

    /// The servers that calls wait for, with the queues of those calls.
    var waits: Set<BusyServer> {
        Set(waiters.values.flatMap { waiter in waiter.asked.map { BusyServer(server: $0, queue: waiter.claim.queue) } })
    }

    /// Adds a call, which asks the least busy of its servers first.
    ///
    /// - Parameter mayWait: If false, the call is answered when all its servers have denied it a turn.
    mutating func add(_ id: Int, _ choice: ServerChoice, _ claim: Claim, mayWait: Bool, now: MonotonicTime) {
        for server in choice.servers {
            servers[server.name, default: Server(maxCalls: server.maxCalls)].maxCalls = server.maxCalls
        }
        var names = choice.servers.map(\.name)
        let load = { [servers] (name: String) in servers[name].map { $0.held + $0.waiters.count } ?? 0 }
        let firstToSort = min(choice.prefersFirst ? 1 : 0, names.count)
        names[firstToSort...].sort { load($0) < load($1) }
        var claim = claim
        claim.since = claim.since ?? now
        waiters[id] = Waiter(claim: claim, remaining: names[...], mayWait: mayWait)
        askNextServer(id, now: now)
    }

    /// Ends a call's wait without a turn, unless it has ended already.
    mutating func withdraw(_ id: Int) {
        if remove(id) != nil { answers.append((id, nil)) }
    }

    /// Gives up to `count` turns of a server to the waiting calls.
    mutating func grant(_ count: Int, at name: String, now: MonotonicTime) {
        var remaining = count
        while remaining > 0, hasRoom(name), let (id, claim) = servers[name]?.next(at: now) {
            remaining -= 1
            // `begin` takes over the entry that `remove` ends.
            servers[name]?.shares.addTurn(of: claim.share, at: now)
            remove(id)
            answers.append((id, name))
            change(name) { server in
                server.shares.begin(claim.share, at: now)
                server.held += 1
                server.passes = server.waiters.values.contains { $0.priority < claim.priority } ? server.passes + 1 : 0
                server.waitingSince = server.waiters.isEmpty ? nil : now
            }
        }
    }

    /// Lets the calls that have got no turn at a server ask their next one too.
    mutating func deny(at name: String, now: MonotonicTime) {
        for id in servers[name]?.waiters.keys ?? [] where waiters[id]?.asked.last == name {
            askNextServer(id, now: now)
        }
    }

    /// Frees a turn.
    mutating func end(_ claim: Claim, at name: String, now: MonotonicTime) {
        change(name) { server in
            server.held -= 1
            server.shares.end(claim.share, unused: .zero, waiting: server.waiters.count, at: now)
        }
        changed.append(name)
    }

    /// Whether the worker has fewer turns than the server allows all workers.
    func hasRoom(_ name: String) -> Bool { servers[name].map { $0.held < $0.maxCalls } ?? false }

    /// What the store needs to know of this worker and a server.
    mutating func request(for name: String, of worker: String, now: MonotonicTime) -> TurnRequest {
        if servers[name]?.waiters.isEmpty == true { servers[name]?.waitingSince = nil }
        let server = servers[name] ?? Server(maxCalls: 0)
        var request = TurnRequest(server: name, worker: worker, maxCalls: server.maxCalls, held: server.held)
        guard hasRoom(name), let next = server.next(at: now) else { return request }
        request.wanted = min(server.waiters.count, server.maxCalls - server.held)
        // A lower priority that gets its share must not keep this worker's higher one behind other workers.
        request.priority = server.highestPriority
        request.tenant = next.claim.share.key
        request.waited = .nanoseconds(now.nanoseconds(since: server.waitingSince ?? now))
        return request
    }

    private mutating func askNextServer(_ id: Int, now: MonotonicTime) {
        guard let claim = waiters[id]?.claim else { return }
        guard let name = waiters[id]?.remaining.popFirst() else {
            if waiters[id]?.mayWait == false { withdraw(id) }
            return
        }
        waiters[id]?.asked.append(name)
        change(name) { $0.add(id, claim, now: now) }
        changed.append(name)
    }

    @discardableResult
    private mutating func remove(_ id: Int) -> Waiter? {
        guard let waiter = waiters.removeValue(forKey: id) else { return nil }
        for name in waiter.asked {
            change(name) { server in
                server.waiters[id] = nil
                server.shares.removeTurn(of: waiter.claim.share)
            }
        }
        return waiter
    }

    private mutating func change(_ name: String, _ body: (inout Server) -> Void) {
        body(&servers[name, default: Server(maxCalls: 0)])
    }
}
