import ChardTestHistory
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

struct RolloutsTests {
    /// Each version sends a heartbeat every ten seconds of the period.
    private func hear(_ rollouts: inout Rollouts, _ versions: [String], from: Double, to: Double) -> [Annotation] {
        stride(from: from, to: to, by: 10).flatMap { time in
            versions.compactMap { version in
                var worker = FleetMember(name: "pod-\(version)-\(time)")
                worker.app = "shop"
                worker.appVersion = version
                worker.frequency = 2
                return rollouts.hear(worker, isStarting: false, now: Fixture.now + time)
            }
        }
    }

    @Test func aRolloutIsOneMarkAlsoAcrossARestart() async throws {
        var rollouts = Rollouts()
        var recorded = hear(&rollouts, ["a"], from: 0, to: 60)
        recorded += hear(&rollouts, ["a", "b", "b"], from: 60, to: 200)
        let history = try Fixture.history()
        try await history.annotate(
            recorded + [Annotation(time: Fixture.now + 70, kind: .worker, subject: "p", text: "came")]
        )
        let shown = try await history.annotations(from: 0, to: Fixture.now + 500)
        #expect(Changes(shown, step: 60, now: Fixture.now)?.newest.map(\.text) == ["Deployed version b of shop"])

        let versions = try await history.versions()
        func afterRestart(_ running: [String]) -> [String] {
            var restarted = Rollouts()
            restarted.restore(versions)
            return hear(&restarted, running, from: 1000, to: 1100).map(\.text)
        }
        #expect(afterRestart(["a", "b"]).isEmpty && afterRestart(["b"]).isEmpty)
        #expect(afterRestart(["c"]) == ["c"])
        #expect(afterRestart(["a"]) == ["a"], "a rollback")
    }

    @Test(
        arguments: [
            ("shop.celery:app", "chard 1", "chard -A shop.celery:app"), ("x; rm -r", "chard 1", "chard -A APP"),
            (nil, "py-celery 5", "chard -A APP"), (nil, "chard 1", "chard"),
        ] as [(String?, String, String)]
    )
    func advisedCommandsNameTheApp(app: String?, software: String, command: String) {
        let commands = AppCommands(workers: [
            FindingsTests.worker("w") {
                $0.app = app
                $0.software = software
            }
        ])
        let advice = commands.completing("Start chard worker -Q a, or see chard beat.")
        #expect(advice == "Start \(command) worker -Q a, or see \(command) beat.")
        #expect(commands.completing(advice) == advice)
    }
}
