import ChardState

/// Everything outside the process that sending and running tasks depend on. `ChardTesting` supplies these in memory.
package struct Stores: Sendable {
    package var publisher: any TaskPublisher
    package var holdingQueues: any HoldingQueues
    package var results: any ResultStore
    /// Without it, flow control is not enforced.
    package var holds: (any HoldStore)?
    package var clock: any EngineClock
    /// Sessions and other shared state.
    package var state: (any StateStorage)?

    package init(
        publisher: any TaskPublisher,
        holdingQueues: any HoldingQueues,
        results: any ResultStore,
        holds: (any HoldStore)?,
        clock: any EngineClock
    ) {
        self.publisher = publisher
        self.holdingQueues = holdingQueues
        self.results = results
        self.holds = holds
        self.clock = clock
    }
}

/// The only place that chooses between the configured servers and supplied stores.
extension Celery {
    var taskPublisher: any TaskPublisher { stores?.publisher ?? BrokerPublisher(celery: self) }
    package var resultStore: (any ResultStore)? { stores?.results ?? results }
    package var holdStore: (any HoldStore)? { stores.map(\.holds) ?? flowStore }
    package var clock: any EngineClock { stores?.clock ?? SystemClock() }

    /// The caller closes them.
    package func openHoldingQueues() -> any HoldingQueues { stores?.holdingQueues ?? WaitingRooms(self) }
}
