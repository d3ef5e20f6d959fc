import ChardClient
import Synchronization

/// The state of a broker and a Redis, in memory.
package final class MemoryServers: Sendable {
    package let clock: any EngineClock
    private let brokerState: Mutex<MemoryQueues>
    private let resultState = Mutex(MemoryResults.State())
    private let holdState = Mutex(MemoryHolds.State())

    package init(clock: any EngineClock, broker: MemoryQueues = MemoryQueues()) {
        self.clock = clock
        brokerState = Mutex(broker)
    }

    /// Milliseconds, as Redis counts them.
    package var now: Int { Int(clock.wallTime / 1000) }

    package func broker<Value: Sendable, Failure>(
        _ body: (inout MemoryQueues) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try brokerState.withLock { (state) throws(Failure) in try body(&state) }
    }

    package func results<Value: Sendable>(_ body: (inout MemoryResults.State) -> Value) -> Value {
        resultState.withLock { body(&$0) }
    }

    package func holds<Value: Sendable>(_ body: (inout MemoryHolds.State) -> Value) -> Value {
        holdState.withLock { body(&$0) }
    }
}

/// One process's connection to the servers. A simulation makes it slow, fail or lead nowhere.
package final class MemoryLink: Sendable {
    package struct Faults: Sendable {
        /// Called before and after each request.
        package var latency: @Sendable () async -> Void = {}
        /// The same for Redis. An error after a request is a lost reply.
        package var redis: @Sendable () throws -> Void = {}
        /// Called when the broker has taken a message. An error is a lost confirm.
        package var published: @Sendable (BrokerMessage) -> BrokerError? = { _ in nil }
        /// Whether it publishes as Celery's producers do.
        package var lacksTokens = false
        /// Whether early acknowledgements must be confirmed, which the caller's connection then does.
        package var hasLeases = false

        package init() {}
    }

    private let target: Mutex<MemoryServers>
    let faults: Faults

    package init(to servers: MemoryServers, faults: Faults = Faults()) {
        target = Mutex(servers)
        self.faults = faults
    }

    package var servers: MemoryServers {
        get { target.withLock { $0 } }
        set { target.withLock { $0 = newValue } }
    }

    package func stores(withHolds: Bool = true, withLeases: Bool = false) -> Stores {
        Stores(
            broker: MemoryBroker(link: self),
            results: MemoryResults(link: self, hasLeases: withLeases),
            holds: withHolds ? MemoryHolds(link: self) : nil,
            clock: servers.clock
        )
    }

    func redis<Value: Sendable>(_ request: (MemoryServers) -> Value) async throws -> Value {
        await faults.latency()
        try faults.redis()
        let reply = request(servers)
        await faults.latency()
        try faults.redis()
        return reply
    }

    func broker<Value: Sendable, Failure>(
        _ request: (inout MemoryQueues, _ now: Int64) throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        try await self.request { (servers) throws(Failure) in
            try servers.broker { (broker) throws(Failure) in try request(&broker, servers.clock.wallTime) }
        }
    }

    func request<Value, Failure>(_ request: (MemoryServers) throws(Failure) -> Value) async throws(Failure) -> Value {
        await faults.latency()
        let reply = try request(servers)
        await faults.latency()
        return reply
    }
}
