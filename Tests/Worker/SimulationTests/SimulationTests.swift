import ChardEngine
import ChardTestClock
import Foundation
import Testing

/// Set `CHARD_TEST_SEED` to play one history with its log, and `CHARD_TEST_HISTORIES` to play more, from
/// `CHARD_TEST_FIRST_SEED` on.
struct SimulationTests {
    private static let environment = ProcessInfo.processInfo.environment
    private static let threads = 2

    @Test(arguments: 0..<threads) func everyHistoryKeepsTheGuarantees(thread: Int) async throws {
        if let seed = Self.environment["CHARD_TEST_SEED"].flatMap(Int.init) {
            if thread == 0 { try await Self.explain(seed) }
            return
        }
        let count = Self.environment["CHARD_TEST_HISTORIES"].flatMap(Int.init) ?? 2000
        let first = Self.environment["CHARD_TEST_FIRST_SEED"].flatMap(Int.init) ?? 0
        let failures = try await VirtualClock.onThread {
            try stride(from: first + thread, to: first + count, by: Self.threads).compactMap { seed in
                try History(seed: seed).play().first.map { "CHARD_TEST_SEED=\(seed): \($0)" }
            }
        }
        #expect(failures.isEmpty, "\(failures.count) histories failed:\n\(failures.prefix(20).joined(separator: "\n"))")
    }

    /// In these, a throttled task waits between its charge and its start, for its twin or its lease. In 14658, tasks are
    /// parked right after a worker has joined.
    @Test(arguments: [5984, 14658, 15690, 29621, 47746])
    func aRareHistoryKeepsTheGuarantees(seed: Int) async throws {
        #expect(try await VirtualClock.onThread { try History(seed: seed).play() } == [])
    }

    @Test func aSeedAlwaysGivesTheSameHistory() async throws {
        let plays = try await VirtualClock.onThread {
            try (0..<2).map { _ in
                try (0..<30).map { seed in
                    let history = History(seed: seed)
                    _ = try history.play()
                    return history.world.ledger.current.runs.map { "\($0.call.number) \($0.worker) \($0.start)" }
                }
            }
        }
        #expect(plays[0] == plays[1])
        #expect(plays[0].joined().count > 100)
    }

    private static func explain(_ seed: Int) async throws {
        let problems = try await VirtualClock.onThread {
            var logger = Logger(label: "", factory: { StreamLogHandler.standardOutput(label: $0) })
            logger.logLevel = .debug
            let history = History(seed: seed, logger: logger)
            let scenario = history.world.scenario
            print("\(scenario.workers) workers, \(scenario.slots) slots, \(scenario.rules)")
            for (time, event) in scenario.events {
                print(time, "\(event)".replacing("SimulationTests.Scenario.", with: ""))
            }
            let problems = try history.play()
            for run in history.world.ledger.current.runs {
                print("task \(run.call.number) on worker \(run.worker): \(run.start) to \(run.end ?? -1)")
            }
            return problems
        }
        #expect(problems == [])
    }
}
