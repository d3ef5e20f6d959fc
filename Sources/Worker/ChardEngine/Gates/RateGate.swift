import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// Delays a task that is over its rate limit.
struct RateGate: Gate {
    let limits: RateLimits
    let broker: ConsumerHandle
    /// The delayed tasks, for `inspect`.
    let held: HeldTasks
    let clock: any EngineClock

    /// A start that is due within this many nanoseconds is not delayed.
    private static let close: Int64 = 300_000

    func applies(to run: TaskRun) -> Bool { limits.limit(of: run.known) != nil }

    func check(_ run: TaskRun) async -> Verdict {
        guard let limit = limits.limit(of: run.known) else { return .pass }
        if run.delivery.lane.isPartition { return await waitInOrder(run.delivery, at: limit) }
        if limits.startForMissing(limit, now: clock.now) { return .pass }
        let reservation = await reservation(run.delivery, run.message, limit)
        let now = clock.now
        var slot = reservation.slot
        if slot <= now.nanoseconds + Self.close {
            guard let later = limits.start(limit, slot: slot, now: now) else { return .pass }
            slot = later
        }
        return .wait(wait(run, reservation, until: slot, limit))
    }

    /// A partition's message waits in place, because later ones would pass it.
    private func waitInOrder(_ delivery: Delivery, at limit: RateLimits.Limit) async -> Verdict {
        let lane = delivery.lane
        var slot = await limits.reserve(limit)
        while delivery.isCurrent {
            let now = clock.now
            if slot <= now.nanoseconds + Self.close {
                guard let later = limits.start(limit, slot: slot, now: now) else { return .pass }
                slot = later
            }
            if lane.isReleasing.load(ordering: .relaxed) || broker.isDraining.load(ordering: .relaxed) {
                broker.submit(.setAside(lane: lane.index, epoch: delivery.epoch))
                break
            }
            try? await clock.sleep(for: min(.nanoseconds(max(0, slot - now.nanoseconds)), .milliseconds(50)))
        }
        return .abandon
    }

    /// The reservation that the message has, if it was made under this limit, or else a new one.
    private func reservation(
        _ delivery: Delivery,
        _ message: TaskMessage,
        _ limit: RateLimits.Limit
    ) async -> RateReservation {
        let interval = limit.rate.interval
        if let held = delivery.reservation, held.interval == interval { return held }
        if delivery.reservation == nil,
            let brought = RateReservation(message, now: clock.now, wallClock: clock.wallTime),
            brought.interval == interval
        {
            return brought
        }
        return RateReservation(slot: await limits.reserve(limit), interval: interval)
    }

    private func wait(
        _ run: TaskRun,
        _ reservation: RateReservation,
        until time: Int64,
        _ limit: RateLimits.Limit
    ) -> Verdict.Wait {
        let (lane, now) = (run.delivery.lane, clock.now)
        let wait = Duration.nanoseconds(max(0, time - now.nanoseconds))
        guard limits.hold(wait, lane: lane.index, prefetch: lane.queue.prefetch, limit) else {
            let text = reservation.headerText(now: now, wallClock: clock.wallTime)
            return .inBroker(wait, headers: [RateReservation.header: .string(text)])
        }
        let number = held.hold(run.message, eta: nil)
        return .here(wait, reservation: reservation) {
            limits.release(lane: lane.index)
            held.remove(number)
        }
    }
}
