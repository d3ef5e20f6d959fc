import ChardAMQP
import ChardTestWaiting
import Foundation
import Testing

@testable import ChardEngine

/// Code that runs under the runner pool's lock, or when the pool lets go of it.
@Suite(.timeLimit(.minutes(5)))
struct LockOrderTests {
    private static func lane(_ index: Int, _ name: String) -> Lane {
        Lane(index: index, queue: QueueSettings(name: name), registry: TaskRegistry(), catalogue: .celeryDefault)
    }

    private static func pool() -> RunnerPool {
        RunnerPool(lanes: [(priority: 5, slots: 1)], totalSlots: nil, maxRunners: 2, hasThreads: false)
    }

    /// As when a worker starts beside a backlog and is assigned a partition.
    @Test func aQueueIsAddedWhileAMessageIsAnnounced() async throws {
        let pool = Self.pool()
        let lanes = LaneTable([Self.lane(0, "first")])
        let done = Tally<String>()
        pool.connect(handle: { _, _, _, _ in }, idle: {})
        let tell: @Sendable (Int) -> Void = { index in
            let isAdding = DispatchSemaphore(value: 0)
            Thread.detachNewThread {
                let added = lanes.lane(of: "second") { index in
                    isAdding.signal()
                    pool.addLane(priority: 5, slots: 1)
                    return Self.lane(index, "second")
                }
                done.add(added.lane.queue.name)
            }
            isAdding.wait()
            done.add(lanes[index].queue.name)
        }
        let batch = DeliveryBatch(bytes: [], deliveries: [])
        pool.push(PriorityDispatch.Entry(batch: batch, index: 0, epoch: 1), lane: 0)
        Thread.detachNewThread { for _ in 0..<2 { pool.announceWaiting(limit: 1) { tell($1) } } }
        #expect(try await done.wait(for: 2) == ["first", "second"])
    }

    @Test func queuesThatAreAddedAtOnceGetOneLaneEach() async throws {
        let lanes = LaneTable([])
        let done = Tally<Int>()
        for _ in 0..<4 {
            Thread.detachNewThread {
                done.add((0..<50).count { name in lanes.lane(of: "q\(name)") { Self.lane($0, "q\(name)") }.isNew })
            }
        }
        #expect(try await done.wait(for: 4).reduce(0, +) == 50)
        #expect(lanes.all.map(\.index) == Array(0..<50))
    }

    @Test func whatTheHandlersHoldMayStopThePoolInItsDeinit() async throws {
        final class Owner: Sendable {
            let onDeinit: @Sendable () -> Void

            init(onDeinit: @escaping @Sendable () -> Void) { self.onDeinit = onDeinit }

            deinit { onDeinit() }
        }
        let pool = Self.pool()
        let done = Tally<Bool>()
        do {
            let owner = Owner {
                pool.stop()
                done.add(true)
            }
            pool.connect(handle: { _, _, _, _ in }, idle: { withExtendedLifetime(owner) {} })
        }
        Thread.detachNewThread { pool.stop() }
        #expect(try await done.wait(for: 1) == [true])
    }
}
