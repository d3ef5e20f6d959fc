import CeleryProtocol
import ChardKubernetes
import OrderedCollections
import Synchronization
import Testing

@testable import ChardAutoscaler

struct PodDrainerTests {
    /// Pods with one worker each, which has the pod's name.
    private final class Fleet: Sendable {
        let api = StandInAPI()
        let tasks: Mutex<[String: Double]>
        let drained = Mutex<Set<String>>([])
        /// Workers that take a task just before the drain reaches them.
        let racing = Mutex<Set<String>>([])

        init(_ tasks: [String: Double]) {
            self.tasks = Mutex(tasks)
            api.state.withLock { state in
                state.replicas = tasks.count
                state.pods = tasks.keys.sorted().map(KubernetesPod.init)
            }
        }

        var drainer: PodDrainer {
            PodDrainer { command, nodes in
                for node in self.racing.withLock({ $0 }) { self.tasks.withLock { $0[node] = 1 } }
                self.drained.withLock { if command == .drain { $0.formUnion(nodes) } else { $0.subtract(nodes) } }
                let tasks = self.tasks.withLock { $0 }
                return Dictionary(
                    uniqueKeysWithValues: nodes.map { ($0, CeleryValue.map(["idle": .bool(tasks[$0] == 0)])) }
                )
            }
        }

        var marked: [String] { api.state.withLock { $0.pods.filter { $0.deletionCost < 0 }.map(\.name) } }

        func setUnready(_ names: String...) {
            api.state.withLock {
                for index in $0.pods.indices { $0.pods[index].isReady = !names.contains($0.pods[index].name) }
            }
        }

        /// The replica count that is safe after one more round.
        func look(
            _ drainer: inout PodDrainer,
            wanted: Int,
            now: Double = 0,
            interrupts: Bool = false
        ) async throws -> Int {
            var pods = try #require(
                try await KubernetesPlatform(client: api.client()).workloads(named: ["worker"]).first?.pods
            )
            for (name, count) in tasks.withLock({ $0 }) {
                pods.workers[name] = [WorkerGauge.Reading(running: count, node: name)]
            }
            return try await drainer.step(pods, wanted: wanted, interrupts: interrupts, now: now).replicas
        }
    }

    @Test func idlePodsGoOnceTheyAreMarkedAndUnreadyAndBusyOnesStay() async throws {
        let fleet = Fleet(["a": 2, "b": 0, "c": 1, "d": 0])
        var drainer = fleet.drainer
        #expect(try await fleet.look(&drainer, wanted: 1) == 4)
        #expect(fleet.drained.withLock { $0 } == ["b", "c", "d"] && fleet.marked == ["b", "d"])
        #expect(try await fleet.look(&drainer, wanted: 1) == 4)
        fleet.setUnready("b", "d")
        #expect(try await fleet.look(&drainer, wanted: 1, now: 1000) == 2)
    }

    @Test func aWorkerThatTakesATaskAfterTheLookIsNotRemoved() async throws {
        let fleet = Fleet(["a": 0])
        fleet.racing.withLock { $0 = ["a"] }
        var drainer = fleet.drainer
        for now in [0.0, 10, 1000] { #expect(try await fleet.look(&drainer, wanted: 0, now: now) == 1) }
        #expect(fleet.marked.isEmpty)
        _ = try await fleet.look(&drainer, wanted: 0, interrupts: true)
        #expect(try await fleet.look(&drainer, wanted: 0, interrupts: true) == 0)
    }

    @Test func aBusyUnreadyPodBlocksTheRemovalOfAReadyOne() async throws {
        let fleet = Fleet(["busy": 1, "idle": 0])
        var drainer = fleet.drainer
        fleet.setUnready("busy")
        for now in [0.0, 1000] { #expect(try await fleet.look(&drainer, wanted: 1, now: now) == 2) }
        fleet.setUnready("busy", "idle")
        #expect(try await fleet.look(&drainer, wanted: 1, now: 1000) == 1)
        // As without a readiness probe.
        fleet.setUnready()
        #expect(try await fleet.look(&drainer, wanted: 1, now: 1000) == 1)
    }

    @Test func podsResumeWhenTheyAreNeededButNotWhileTheirRemovalIsPending() async throws {
        let fleet = Fleet(["a": 0, "b": 1])
        var drainer = fleet.drainer
        _ = try await fleet.look(&drainer, wanted: 1)
        fleet.api.state.withLock { $0.replicas = 1 }
        #expect(try await fleet.look(&drainer, wanted: 1) == 1)
        #expect(fleet.drained.withLock { $0 } == ["a"] && fleet.marked == ["a"])
        fleet.api.state.withLock { $0.replicas = 2 }
        #expect(try await fleet.look(&drainer, wanted: 2) == 2)
        #expect(fleet.drained.withLock { $0.isEmpty } && fleet.marked.isEmpty)
    }

    @Test func pendingPodsGoBeforeIdleWorkers() async throws {
        let fleet = Fleet(["a": 0])
        var pending = KubernetesPod(name: "z")
        pending.isPending = true
        pending.isRunning = false
        pending.isReady = false
        fleet.api.state.withLock { state in
            state.replicas = 2
            state.pods.append(pending)
        }
        var drainer = fleet.drainer
        _ = try await fleet.look(&drainer, wanted: 1)
        #expect(try await fleet.look(&drainer, wanted: 1) == 1)
        #expect(fleet.drained.withLock { $0.isEmpty } && fleet.marked == ["z"])
    }

    @Test func aRejectedDrainIsAnError() async throws {
        let fleet = Fleet(["a": 0])
        var drainer = PodDrainer { _, _ in ["a": ["error": "not allowed"]] }
        await #expect(throws: AutoscalerError.self) { try await fleet.look(&drainer, wanted: 0) }
    }
}
