import Synchronization

/// The timers of messages that wait in memory. A timer ends early when the broker has taken its message back, so that
/// the worker neither keeps nor lists it until its ETA.
final class MemoryWaits: Sendable {
    /// One opening of a queue's channel.
    private struct Channel: Hashable {
        let queueIndex: Int
        let epoch: Int
    }

    private struct State {
        /// The timers by their numbers.
        var timers: [Channel: [Int: Task<Void, Never>]] = [:]
        var lastNumber = 0
    }

    private let pool: WorkerPool
    private let broker: ConsumerHandle
    private let state = Mutex(State())

    init(_ pool: WorkerPool, _ broker: ConsumerHandle) {
        self.pool = pool
        self.broker = broker
    }

    /// Calls `ended` after `time`, or earlier if the delivery's channel has closed or the worker shuts down.
    func start(_ delivery: Delivery, for time: Duration, ended: @escaping @Sendable () -> Void) {
        let channel = Channel(queueIndex: delivery.lane.index, epoch: delivery.lane.epoch.load(ordering: .relaxed))
        let clock = pool.clock
        let timer = state.withLock { state in
            state.lastNumber += 1
            let number = state.lastNumber
            let timer = clock.spawn { [self] in
                try? await clock.sleep(for: time)
                self.remove(number, of: channel)
                ended()
            }
            state.timers[channel, default: [:]][number] = timer
            return timer
        }
        if !delivery.isCurrent || isOver(channel) { timer.cancel() }
    }

    /// Ends the waits of closed channels, or all waits during a shutdown.
    func endObsolete() {
        let timers = state.withLock { state in state.timers.filter { isOver($0.key) }.flatMap(\.value) }
        // The order is fixed, so that a simulation is repeatable.
        for (_, timer) in timers.sorted(by: { $0.key < $1.key }) { timer.cancel() }
    }

    private func isOver(_ channel: Channel) -> Bool {
        broker.isDraining.load(ordering: .relaxed)
            || pool.lanes[channel.queueIndex].epoch.load(ordering: .relaxed) != channel.epoch
    }

    private func remove(_ number: Int, of channel: Channel) {
        state.withLock { state in
            state.timers[channel]?[number] = nil
            if state.timers[channel]?.isEmpty == true { state.timers[channel] = nil }
        }
    }
}
