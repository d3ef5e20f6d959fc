import ChardBroker
import ChardState

/// Everything outside the process that sending and running tasks depend on. `ChardTesting` supplies these in memory.
package struct Stores: Sendable {
    package var broker: any Broker
    package var results: any ResultStore
    /// The store for flow control; nil stands for a worker without Redis.
    package var holds: (any HoldStore)?
    package var clock: any EngineClock
    /// Nil if tasks that are acknowledged early get no records.
    package var runRecords: (any RunRecordStore)?
    /// Sessions and other shared state.
    package var state: (any StateStorage)?

    package init(
        broker: any Broker,
        results: any ResultStore,
        holds: (any HoldStore)?,
        clock: any EngineClock
    ) {
        self.broker = broker
        self.results = results
        self.holds = holds
        self.clock = clock
    }
}

/// The only place that chooses between the configured servers and supplied stores.
extension Celery {
    package var resultStore: (any ResultStore)? { stores?.results ?? results }
    package var holdStore: (any HoldStore)? { stores.map(\.holds) ?? flowStore }
    package var clock: any EngineClock { stores?.clock ?? SystemClock() }
}
