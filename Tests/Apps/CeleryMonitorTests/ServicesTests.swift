import ChardAlerts
import ChardConsul
import ChardHTTP
import ChardTestHistory
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// What is made of Consul's answers.
@Suite struct ServicesTests {
    static func situation(
        _ workers: [ServicesPicture.Instance],
        _ change: (inout ServicesPicture) -> Void = { _ in }
    )
        -> Situation
    {
        FindingsTests.situation { situation in
            var picture = ServicesPicture(time: FindingsTests.now)
            picture.services = [.init(name: "chard-worker", instances: workers)]
            change(&picture)
            situation.services = picture
            situation.workers = ["w@a", "w@b"].map { name in
                FindingsTests.worker(name) { ($0.software, $0.lastHeard) = ("chard 1 Linux", FindingsTests.now) }
            }
        }
    }

    private func texts(_ situation: Situation) -> [String] { FindingRules.services(situation).map(\.text) }

    @Test func theWorstCheckDecides() {
        func health(_ statuses: [String]) -> ServicesPicture.Health {
            ServicesPicture.Instance(consul: Fixture.instance("a", statuses)).health
        }
        #expect(health([]) == .passing && health(["passing", "warning"]) == .warning)
        #expect(health(["warning", "critical", "passing"]) == .critical)
        let maintenance = ConsulInstance.Check(id: "_service_maintenance:a", name: "", status: "critical", output: "")
        #expect(ServicesPicture.Health(maintenance) == .maintenance)
    }

    @Test func changesOfChecksAreRemembered() {
        var memory = CheckMemory()
        func look(_ status: String, at time: Double) -> CheckMemory.Moment? {
            memory.update([Fixture.instance("a", [status])], now: time)[0].since["a/0"]
        }
        #expect(look("passing", at: 10) == .init(time: 10, isAtLeast: true))
        #expect(look("passing", at: 20) == .init(time: 10, isAtLeast: true))
        #expect(look("critical", at: 30) == .init(time: 30, isAtLeast: false))
        #expect(memory.update([], now: 40).isEmpty)
        #expect(look("critical", at: 50) == .init(time: 50, isAtLeast: false), "it was gone in between")
    }

    @Test func whereConsulAndWorkersAgreeNothingIsFound() {
        #expect(texts(Self.situation([Fixture.worker("w@a", "passing"), Fixture.worker("w@b", "warning")])).isEmpty)
        #expect(texts(Self.situation([])).isEmpty, "where no worker registers none has to")
        #expect(texts(FindingsTests.situation()).isEmpty, "without Consul")
    }

    @Test func whereTheyDisagreeItIsSaid() {
        let refused = Self.situation([Fixture.worker("w@a", "critical"), Fixture.worker("w@b", "passing")])
        #expect(texts(refused) == ["w@a is running, but its Consul health check is critical."])
        #expect(FindingRules.services(refused)[0].advice.contains("said critical"))
        var missing = Self.situation([Fixture.worker("w@a", "passing")])
        #expect(texts(missing) == ["w@b is running but not registered in Consul."])
        missing.workers[1].firstHeard = FindingsTests.now - 5
        #expect(texts(missing).isEmpty, "it has just begun")
        missing.workers[1].firstHeard = FindingsTests.now - 60
        missing.workers[1].software = "py-celery 5.5 Linux"
        #expect(texts(missing).isEmpty, "Python's workers do not register")
    }

    @Test func consulItselfIsLookedAt() {
        let server = ServicesPicture.Instance(consul: Fixture.instance("consul", service: "consul"))
        let away = Self.situation([]) { $0.problem = "refused" }
        #expect(texts(away) == ["Consul is unavailable."])
        #expect(texts(Self.situation([]) { $0.hasLeader = false }) == ["Consul has no leader."])
        let parted = Self.situation([]) {
            $0.servers = [
                .init(address: "a:1", instance: server, isLeader: true), .init(address: "b:1", isLeader: false),
            ]
        }
        #expect(texts(parted) == ["Consul server b:1 is unreachable."])
    }

    @Test func oneFindingTellsOfAllQueuesThatLackTheSameCopies() {
        let situation = FindingsTests.situation { situation in
            situation.broker.queues = (1...5).map { number in
                FindingsTests.queue("q\(number)") {
                    ($0.type, $0.consumers, $0.leader) = ("quorum", 1, "r@1")
                    $0.members = ["r@1", "r@2", "r@3"]
                    $0.synchronized = number == 5 ? ["r@1"] : ["r@1", "r@3"]
                }
            }
        }
        let found = FindingRules.copies(situation)
        #expect(found.map(\.severity) == [.warning, .critical])
        #expect(found[0].text == "4 queues are not in sync on r@2: q1, q2, q3 and 1 more.")
        #expect(found[1].text == "Queue q5 is not in sync on r@2 and r@3." && found[1].link == "/queues/q5")
    }
}
