import ChardIO
import Synchronization

/// Widens a lane's window while most of its messages are parked by their keys. Each window costs a round trip with a
/// confirm, and the next customer waits until the backlog has been read.
final class ReadAhead: EngineComponent {
    private struct LaneState {
        /// The messages that were parked since the last time that many stayed.
        var parked = 0
        var lastParked = MonotonicTime(nanoseconds: 0)
        var isWide = false
    }

    private static let places = 256
    /// The window is normal again when nothing has been parked for this long.
    private static let linger = Duration.milliseconds(100)

    let resources: EngineResources
    private let states = Mutex<[Int: LaneState]>([:])

    init(_ resources: EngineResources) { self.resources = resources }

    func noteParked(_ count: Int, in lane: Lane) {
        let (now, prefetch) = (clock.now, lane.queue.prefetch)
        guard count > 0, lane.mayYield, (1..<Self.places).contains(prefetch) else { return }
        let isFull = isFull(lane)
        let widens = states.withLock { states in
            var state = states[lane.index] ?? LaneState()
            defer { states[lane.index] = state }
            let isStream = now < state.lastParked.advanced(by: Self.linger)
            (state.parked, state.lastParked) = (count + (isStream ? state.parked : 0), now)
            guard !state.isWide, !isFull, state.parked >= 2 * prefetch else { return false }
            state.isWide = true
            return true
        }
        guard widens else { return }
        change(lane, by: Self.places)
        clock.spawn { await self.narrowWhenDone(lane) }
    }

    /// Whether as many messages wait for a slot as a normal window holds. Those that are not screened yet do not count.
    private func isFull(_ lane: Lane) -> Bool { pool.runners.load(lane: lane.index).screened >= lane.queue.prefetch }

    private func narrowWhenDone(_ lane: Lane) async {
        while !isFull(lane),
            clock.now < states.withLock({ $0[lane.index]?.lastParked })?.advanced(by: Self.linger) ?? clock.now
        {
            try? await clock.sleep(for: .milliseconds(10))
        }
        change(lane, by: -Self.places)
        states.withLock { $0[lane.index] = nil }
    }

    private func change(_ lane: Lane, by count: Int) {
        pool.keeps(count, lane)
    }
}
