import CeleryWorker
import Testing

@testable import ChardConfig
@testable import ChardGateway
@testable import ChardSettings

struct RoutingTests {
    private func read(_ routes: String, environments: String = "{qa: {}, canary: {}}") -> (RoutingSettings, [String]) {
        let context = SettingsContext(file: "queues.yaml", environment: [:], overrides: [:])
        context.deployment = DeploymentEnvironment("live")
        let node = YAMLDocument.compose("{environments: \(environments), routes: {\(routes)}}", context: context)
        let reader = SettingsReader(node, path: "gateway", line: nil, known: RoutingSettings.keys, context: context)
        return (RoutingSettings(reading: reader, clients: ["shop", "tester"]), context.problems.map(\.description))
    }

    private func routing(_ routes: String) -> RoutingSettings {
        let (routing, problems) = read(routes)
        #expect(problems.isEmpty)
        return routing
    }

    /// How many of 100 evenly spread rolls go to each environment.
    private func shares(_ routing: RoutingSettings, _ work: RoutingSettings.Work, down: String = "") -> [String: Int] {
        (0..<100).reduce(into: [:]) { shares, roll in
            shares[routing.choose(work, roll: Double(roll)) { $0 != down } ?? "live", default: 0] += 1
        }
    }

    @Test func allConditionsMustMatch() {
        let routing = routing("a: {environment: qa, clients: [shop], tasks: ['ai.*'], min_task_priority: 5}")
        #expect(shares(routing, .init(client: "shop", task: "ai.chat", priority: 5)) == ["qa": 100])
        #expect(shares(routing, .init(client: "shop", task: "ai.chat", priority: 4)) == ["live": 100])
        #expect(shares(routing, .init(client: "shop", task: "mail.send", priority: 5)) == ["live": 100])
        #expect(shares(routing, .init(client: "tester", task: "ai.chat", priority: 5)) == ["live": 100])
    }

    @Test func priorityComesBeforeTheOrderOfTheFile() {
        let routing = routing(
            "a: {environment: qa}, b: {environment: canary}, c: {environment: default, clients: shop, priority: 1}"
        )
        #expect(shares(routing, .init(client: "tester", task: "t")) == ["qa": 100])
        #expect(shares(routing, .init(client: "shop", task: "t")) == ["live": 100])
    }

    @Test func weightsAreSharesOfAllMatchingTasks() {
        let routing = routing("a: {environment: canary, weight: 5}, b: {environment: qa, weight: 30}")
        #expect(shares(routing, .init(client: "shop", task: "t")) == ["canary": 5, "qa": 30, "live": 65])
    }

    @Test func onlyAFailoverRouteIsLeftInAnOutage() {
        let work = RoutingSettings.Work(client: "shop", task: "t")
        #expect(shares(routing("a: {environment: qa}"), work, down: "qa") == ["qa": 100])
        let pair = routing("a: {environment: qa, failover: true}, b: {environment: canary}")
        #expect(shares(pair, work) == ["qa": 100])
        #expect(shares(pair, work, down: "qa") == ["canary": 100])
        #expect(shares(pair, .init(client: "shop", hasState: true), down: "qa") == ["qa": 100])
    }

    @Test(arguments: [
        TaskCall("ai.chat", kwargs: ["session_id": "s"]), TaskCall("ai.chat", kwargs: ["agent_id": "a"]),
    ])
    func stateIgnoresWeightsButCannotEscapeARoute(call: TaskCall) {
        let work = RoutingSettings.Work(call, client: "shop")
        #expect(shares(routing("a: {environment: canary, weight: 99}"), work) == ["live": 100])
        #expect(shares(routing("a: {environment: qa, tasks: 'ai.*'}"), work) == ["qa": 100])
    }

    @Test func sessionsAndProcessesFollowOnlyRoutesForClients() {
        let routing = routing("a: {environment: canary, tasks: '*'}, b: {environment: qa, clients: tester}")
        #expect(shares(routing, .init(client: "tester", hasState: true)) == ["qa": 100])
        #expect(shares(routing, .init(client: "shop", hasState: true)) == ["live": 100])
    }

    @Test func aClientMayNameOnlyEnvironmentsThatItsRoutesLeadTo() {
        let routing = routing("a: {environment: qa, clients: tester}, b: {environment: canary, weight: 0}")
        func allowed(_ client: String) -> [String] {
            ["live", "qa", "canary"].filter { routing.allows($0, for: .init(client: client, task: "t"), own: "live") }
        }
        #expect(allowed("tester") == ["qa"])
        #expect(allowed("shop") == ["live", "canary"])
    }

    @Test(arguments: [
        ("a: {}", "is missing"), ("a: {environment: canry}", "did you mean \"canary\""),
        ("a: {environment: qa, clients: shops}", "did you mean \"shop\""),
        ("a: {environment: qa, tasks: []}", "is empty"),
        ("a: {environment: qa, weight: 101}", "must be a number"),
    ])
    func rejectsBadRoutes(route: String, message: String) {
        #expect(read(route).1.map { $0.contains(message) } == [true])
    }

    @Test(arguments: ["{default: {}}", "{QA: {}}", "{qa: {url: a}}"])
    func rejectsBadEnvironments(environments: String) {
        #expect(read("", environments: environments).1.count == 1)
    }

    @Test func theOwnEnvironmentMayBeListedWithoutServers() throws {
        let own = try WorkerConfiguration.parse("environment: live")
        #expect(try read("", environments: "{live: {}}").0.configurations(from: own).isEmpty)
        #expect(throws: GatewayError.self) {
            try read("", environments: "{live: {broker: 'amqp://b'}}").0.configurations(from: own)
        }
    }

    @Test func anEnvironmentMayHaveItsOwnServers() throws {
        let own = try WorkerConfiguration.parse("{environment: live, result_backend: {url: 'redis://a'}}")
        let routing = read("", environments: "{qa: {result_backend: 'redis://b'}}").0
        let other = try #require(try routing.configurations(from: own).first)
        #expect(other.resultBackend.url != own.resultBackend.url)
        #expect(other.resultBackend.keyPrefix == "qa:")
        #expect(throws: GatewayError.self) {
            try read("", environments: "{qa: {result_backend: none}}").0.configurations(
                from: WorkerConfiguration.parse("")
            )
        }
    }
}
