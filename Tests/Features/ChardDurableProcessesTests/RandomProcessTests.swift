import CeleryProtocol
import Foundation
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Random processes with random faults, compared with a ledger of their effects.
struct RandomProcessTests {
    /// `CHARD_TEST_PROCESSES` sets their number, and `CHARD_TEST_SEED` the seed.
    private static let count = Int(ProcessInfo.processInfo.environment["CHARD_TEST_PROCESSES"] ?? "") ?? 1500
    private static let seed = UInt64(ProcessInfo.processInfo.environment["CHARD_TEST_SEED"] ?? "") ?? 4711

    @Test func exactlyTheWantedEffectsRemain() throws {
        var ends: Set<ProcessState.Status> = []
        var kinds: Set<ProcessEvent.Kind> = []
        var failures: [UInt64] = []
        for seed in Self.seed..<Self.seed + UInt64(Self.count) {
            var world = try RandomWorld(seed: seed)
            world.run()
            ends.formUnion(world.processes.values.map(\.state.status))
            kinds.formUnion(world.processes.values.flatMap(\.events).map(\.event.kind))
            guard let complaint = world.complaint else { continue }
            print("seed \(seed): \(complaint)")
            if failures.isEmpty {
                var replay = try RandomWorld(seed: seed, isLogged: true)
                replay.run()
                print(replay.log.joined(separator: "\n"))
            }
            failures.append(seed)
        }
        #expect(failures.isEmpty, "\(failures.count) of \(Self.count) failed. The first seeds: \(failures.prefix(10))")
        guard Self.count >= 1500 else { return }
        #expect(ends == [.completed, .failed, .cancelled, .undone])
        #expect(Set(ProcessEvent.Kind.allCases).subtracting(kinds) == [.migrated, .dropped])
    }
}
