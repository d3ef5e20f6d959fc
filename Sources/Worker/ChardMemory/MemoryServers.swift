import ChardClient
import Synchronization

/// The state of a broker and a Redis in memory, which all workers of a test or a simulation share.
package final class MemoryServers: Sendable {
    package let clock: any EngineClock
    private let brokerState: Mutex<MemoryQueues>
    private let resultState = Mutex(MemoryResults.State())
    private let holdState = Mutex(MemoryHolds.State())

    package init(clock: any EngineClock, broker: MemoryQueues = MemoryQueues()) {
        self.clock = clock
        brokerState = Mutex(broker)
    }

    /// The current time in milliseconds, as Redis counts it.
    package var now: Int { Int(clock.wallTime / 1000) }

    /// Runs `body` on the broker's state, under its lock.
    package func broker<Value: Sendable, Failure>(
        _ body: (inout MemoryQueues) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try brokerState.withLock { (state) throws(Failure) in try body(&state) }
    }

    /// Runs `body` on the result backend's state, under its lock.
    package func results<Value: Sendable>(_ body: (inout MemoryResults.State) -> Value) -> Value {
        resultState.withLock { body(&$0) }
    }

    /// Runs `body` on the state of flow control, under its lock.
    package func holds<Value: Sendable>(_ body: (inout MemoryHolds.State) -> Value) -> Value {
        holdState.withLock { body(&$0) }
    }
}

/// One process's connection to the servers. A simulation can make it slow, make it fail, or point it at other servers.
package final class MemoryLink: Sendable {
    /// How the connection deviates from a perfect one.
    package struct Faults: Sendable {
        /// Called before and after each request.
        package var latency: @Sendable () async -> Void = {}
        /// Called before and after each request to Redis. An error after a request stands for a lost reply.
        package var redis: @Sendable () throws -> Void = {}
        /// Called when the broker has taken a message. An error stands for a lost confirm.
        package var published: @Sendable (BrokerMessage) -> BrokerError? = { _ in nil }
        /// Whether messages are published without a token, as Celery's producers publish them.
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

    /// Returns the stores through which a worker or a client uses this connection.
    package func stores(withHolds: Bool = true, withLeases: Bool = false) -> Stores {
        Stores(
            broker: MemoryBroker(link: self),
            results: MemoryResults(link: self, hasLeases: withLeases),
            holds: withHolds ? MemoryHolds(link: self) : nil,
            clock: servers.clock
        )
    }

    /// Makes a request to Redis, with the connection's latency and faults.
    func redis<Value: Sendable>(_ request: (MemoryServers) -> Value) async throws -> Value {
        await faults.latency()
        try faults.redis()
        let reply = request(servers)
        await faults.latency()
        try faults.redis()
        return reply
    }

    /// Makes a request to the broker's queues, with the connection's latency. `now` is in microseconds.
    func broker<Value: Sendable, Failure>(
        _ request: (inout MemoryQueues, _ now: Int64) throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        try await self.request { (servers) throws(Failure) in
            try servers.broker { (broker) throws(Failure) in try request(&broker, servers.clock.wallTime) }
        }
    }

    /// Makes a request to the servers, with the connection's latency.
    func request<Value, Failure>(_ request: (MemoryServers) throws(Failure) -> Value) async throws(Failure) -> Value {
        await faults.latency()
        let reply = try request(servers)
        await faults.latency()
        return reply
    }
}
