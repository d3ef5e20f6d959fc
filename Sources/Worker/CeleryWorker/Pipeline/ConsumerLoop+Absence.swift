import ChardIO
import Logging
import Synchronization

/// Queues that are out of reach because the node of the cluster that keeps them is down.
struct AbsentQueues {
    /// Between two looks whether they are back.
    private static let pause = Duration.seconds(3)

    /// By the lane's index.
    private var lanes: Set<Int> = []
    /// Those of them about which the broker does not even respond.
    var hanging: [Int: HangingQueue] = [:]
    private(set) var nextLook = MonotonicTime.distantFuture

    func contains(_ lane: Int) -> Bool { lanes.contains(lane) }

    /// Returns whether it was in reach until now.
    mutating func insert(_ lane: Int) -> Bool {
        nextLook = .now.advanced(by: Self.pause)
        return lanes.insert(lane).inserted
    }

    mutating func remove(_ lane: Int) -> Bool {
        hanging[lane] = nil
        return lanes.remove(lane) != nil
    }

    /// Those to look for now; the next look is later, or never when there are none.
    mutating func look() -> [Int] {
        nextLook = lanes.isEmpty ? .distantFuture : .now.advanced(by: Self.pause)
        return lanes.sorted()
    }
}

extension ConsumerLoop {
    /// Declares a queue and consumes it, or leaves it out until it can be had, so that the worker's others are served.
    func serve(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        guard absent.hanging[lane.index]?.responds(lane.queue, parts.site.celery.broker) ?? true else { return }
        do throws(BrokerError) {
            try consumers.serve(lane, on: connection)
            if consumers.isOpen(lane.index) { releases.opened(lane.index) }
            if absent.remove(lane.index) { logger.info("queue \(lane.queue.name) is available again") }
        } catch  where error.kind == .notFound {
            // To declare what is not there makes it. Not found is only what is there, on a node that is not.
            leaveOut(lane, error)
        } catch  where error.kind == .timedOut && !lane.isPartition {
            // The connection is lost. The next one serves the other queues first.
            absent.hanging[lane.index] = HangingQueue()
            leaveOut(lane, error)
            throw error
        }
    }

    private func leaveOut(_ lane: Lane, _ error: BrokerError) {
        guard absent.insert(lane.index) else { return }
        logger.warning("\(error); the worker will resume consuming queue \(lane.queue.name) when it is available")
    }

    /// Returns when it wants to be called again.
    func lookForAbsent(_ now: MonotonicTime) -> MonotonicTime {
        guard now >= absent.nextLook else { return absent.nextLook }
        guard !isDraining, let connection = session.connection else { return .distantFuture }
        do throws(BrokerError) {
            for index in absent.look() {
                let lane = parts.pool.lanes[index]
                if lane.isConsumed.load(ordering: .relaxed) {
                    try serve(lane, connection)
                } else {
                    _ = absent.remove(index)
                }
            }
        } catch {
            session.lose(error)
        }
        return absent.nextLook
    }
}
