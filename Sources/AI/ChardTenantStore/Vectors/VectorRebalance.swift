import ChardIO
import Foundation
import Logging

/// Moves collections and points to where the settings want them, while workers go on.
///
/// Restart all workers with the new settings first; they go by the layout in force until this announces the new one. A
/// store that shall go is still listed, but not part of the new layout. Then:
///
/// 1. ``MovePlan`` checks that everything can be moved exactly, and creates the collections on their new stores. Any
///    problem ends the rebalance here, with the layout unchanged.
/// 2. The new layout is announced. From a moment that all workers have learnt of it, they read the old place of a point
///    and then the new one, write to the new one and delete from the old one. Nothing is copied before the writes that
///    began earlier are over.
/// 3. ``CollectionMover`` moves every store's records that belong elsewhere, a batch at a time, while writes to that
///    collection wait. A collection that has no place on a store any more is deleted there when it is empty.
/// 4. When a look at all stores finds nothing to move, the new layout is put in force.
///
/// If the layout of the settings is in force already, steps 1 and 3 still move whatever is misplaced.
///
/// It may be killed at any moment and run again; the same is true of any worker. Two at once exclude each other.
/// The one thing that could bring a deleted point back is a mover that is frozen for longer than its lease between its
/// last look at the lease and the write after it, because stores know no fencing.
package struct VectorRebalance: Sendable {
    package struct Report: Sendable, Hashable {
        package var movedPoints = 0
        /// Collections of which something was moved.
        package var movedCollections = 0
        /// Collections that were deleted at their old place.
        package var clearedCollections = 0
        /// False when the layout of the settings was in force already, and nothing was misplaced.
        package var wasNeeded = true
    }

    let vectors: Vectors
    let coordination: any VectorCoordination
    let target: VectorPlacement
    let token = UUID().uuidString
    private let say: @Sendable (String) -> Void

    private var lease: Duration { vectors.options.rebalanceLease }

    /// `say` is given a line for each step. Throws `VectorError` of kind `layout` without a place for the state.
    package init(_ vectors: Vectors, say: @escaping @Sendable (String) -> Void = { _ in }) throws(VectorError) {
        guard let coordination = vectors.coordination else {
            throw VectorError(
                .layout,
                "a rebalance needs Redis to store its state; set state.url or the result backend"
            )
        }
        self.vectors = vectors
        self.coordination = coordination
        self.say = say
        target = VectorPlacement(vectors.options.layout)
    }

    /// Returns when the layout of the settings is in force.
    package func run() async throws -> Report {
        try await hold()
        do {
            let report = try await withThrowingTaskGroup(of: Report?.self) { group in
                group.addTask { try await self.rebalance() }
                group.addTask {
                    try await self.keepHolding()
                    return nil
                }
                defer { group.cancelAll() }
                return try await group.next().flatMap { $0 } ?? Report()
            }
            await coordination.releaseRebalance(token: token)
            return report
        } catch {
            await coordination.releaseRebalance(token: token)
            throw error
        }
    }

    /// Waits for the lease of one that died.
    private func hold() async throws {
        let deadline = MonotonicTime.now.advanced(by: lease + .seconds(5))
        while try await !coordination.holdRebalance(token: token, lease: lease) {
            guard MonotonicTime.now < deadline else {
                throw VectorError(.layout, "another rebalance is running; wait until it finishes")
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    private func keepHolding() async throws {
        while true {
            try await Task.sleep(for: lease / 3)
            guard try await coordination.holdRebalance(token: token, lease: lease) else {
                throw VectorError(.layout, "this rebalance stalled for too long, and another one has taken over")
            }
        }
    }

    private func rebalance() async throws -> Report {
        let state = try await coordination.state(adopting: target.layout)
        for name in state.inForce.stores + target.layout.stores {
            try await vectors.store(name).check()
        }
        let changesLayout = state.pending != nil || state.inForce != target.layout
        var plan = MovePlan(self, from: changesLayout ? VectorPlacement(state.inForce) : nil)
        if state.pending == nil { try await plan.check() }
        if changesLayout {
            guard plan.problems.isEmpty else {
                try await plan.deleteCreated(onlyOrphans: false)
                throw plan.failure("nothing was moved, and the layout is unchanged")
            }
            try await announce(state)
            try await plan.deleteCreated(onlyOrphans: true)
        }
        var report = try await move(&plan)
        guard plan.problems.isEmpty else {
            let meanwhile = changesLayout ? "workers use both layouts" : "workers cannot find these records"
            throw plan.failure("no record was lost; \(meanwhile) until you fix this and run the rebalance again")
        }
        guard changesLayout else {
            report.wasNeeded = report.movedCollections > 0
            return report
        }
        guard try await coordination.finish(target.layout) else {
            throw VectorError(.layout, "another client changed the layout; run the rebalance again")
        }
        vectors.forgetView()
        say("active: \(target.layout)")
        return report
    }

    /// Returns when every worker goes by the new layout, and what they began before is over.
    private func announce(_ state: VectorLayoutState) async throws {
        let delay = vectors.options.stateLifetime * 2
        guard try await coordination.announce(target.layout, after: state.inForce, delay: delay) else {
            let pending = state.pending.map { "\($0)" } ?? "another layout"
            throw VectorError(
                .layout,
                "an unfinished rebalance to \(pending) must complete first; run it again with its original settings"
            )
        }
        let left = try await coordination.state(adopting: target.layout).startsIn
        // One request of a write that began just before may have been sent twice. A rebalance that goes on after a kill
        // can't know how long ago the start was.
        let wait = left + vectors.options.callTimeout * 2
        say("from \(state.inForce) to \(target.layout); starting in \(wait.milliseconds / 1000) s")
        try await Task.sleep(for: wait)
        vectors.forgetView()
    }

    /// Looks at all stores until nothing is misplaced, except for the collections that have a problem.
    private func move(_ plan: inout MovePlan) async throws -> Report {
        var report = Report()
        var moved: Set<String> = []
        for round in 0...CollectionMover.rounds {
            let movers = try await plan.movers()
            if movers.isEmpty { break }
            for mover in movers {
                let before = report
                try await plan.attempt(mover) {
                    guard round < CollectionMover.rounds else {
                        throw VectorError(.layout, "it keeps coming back; stop the program that creates it there")
                    }
                    try await mover.run(&report)
                }
                plan.finished(mover)
                guard report != before else { continue }
                moved.insert(mover.name)
                let points = report.movedPoints - before.movedPoints
                let isCleared = report.clearedCollections > before.clearedCollections
                let cleared = isCleared ? ", collection deleted from that store" : ""
                say("\(mover.name): \(points) points moved off \(mover.source.name)\(cleared)")
            }
        }
        report.movedCollections = moved.count
        return report
    }
}
