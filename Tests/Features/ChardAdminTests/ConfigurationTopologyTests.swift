import ChardAMQP
import ChardHTTP
import ChardRabbitMQ
import ChardRabbitMQManagement
import ChardTestSettings
@testable import ChardSettings
import Testing

@testable import ChardAdmin
@testable import ChardClient
@testable import ChardConfig

@Suite("Topology: what is planned, and what differs")
struct ConfigurationTopologyTests {
    private func plan(_ yaml: String, version: RabbitMQVersion? = RabbitMQVersion(3, 13)) throws -> TopologyPlan {
        TopologyPlan(queues: try configuration(yaml).catalogue.queues, version: version)
    }

    @Test("The four queues: exchange, queue without arguments, two bindings, dead-letter queue, one policy each")
    func fourQueues() throws {
        let plan = try plan(ChardTestSettings.fourQueues)
        #expect(plan.exchanges.map(\.name) == ["inference", "health", "processing", "training"])
        #expect(plan.exchanges.allSatisfy { $0.type == "direct" })
        #expect(plan.queues.prefix(2).map(\.name) == ["inference.dead", "inference"])
        #expect(plan.queues.count == 8)
        #expect(plan.queues.allSatisfy { $0.arguments.isEmpty })
        #expect(
            plan.bindings.suffix(2) == [
                .init(queue: "training", exchange: "training", routingKey: "ai.training"),
                .init(queue: "training", exchange: "training", routingKey: "training"),
            ]
        )
        #expect(plan.policies.map(\.name) == ["chard-inference", "chard-health", "chard-processing", "chard-training"])
        let policy = try #require(plan.policies.first)
        #expect(policy.pattern == "^inference$")
        #expect(policy.priority == -1)
        #expect(
            policy.definition == [
                "dead-letter-exchange": .string(""), "dead-letter-routing-key": .string("inference.dead"),
            ]
        )
        #expect(plan.notes.isEmpty)
    }

    @Test("Celery's default queue has one binding, and names are escaped in patterns")
    func names() throws {
        #expect(TopologyPlan(queues: QueueCatalogue.celeryDefault.queues).bindings.map(\.routingKey) == ["celery"])
        #expect(try plan("queues: {\"a.b+c\": {}}").policies.first?.pattern == "^a\\.b\\+c$")
    }

    @Test("Only type and priority are arguments; all else is policy")
    func kinds() throws {
        let plan = try plan(
            """
            queues:
              q: {replication: quorum, max_deliveries: 9, message_ttl: 90}
              short: {type: quorum, max_length: 10}
              p: {max_priority: 10, dead_letter: false}
              m: {replication: mirrored}
            """
        )
        let arguments = Dictionary(uniqueKeysWithValues: plan.queues.map { ($0.name, $0.arguments) })
        #expect(arguments["q"] == ["x-queue-type": .string("quorum")])
        #expect(arguments["q.dead"] == ["x-queue-type": .string("quorum")])
        #expect(arguments["p"] == ["x-max-priority": .integer(10)])
        #expect(arguments["p.dead"] == nil)
        #expect(arguments["m"] == [:])
        let policies = Dictionary(uniqueKeysWithValues: plan.policies.map { ($0.name, $0.definition) })
        #expect(
            policies["chard-q"] == [
                "dead-letter-exchange": .string(""), "dead-letter-routing-key": .string("q.dead"),
                "dead-letter-strategy": .string("at-least-once"), "overflow": .string("reject-publish"),
                "delivery-limit": .integer(36), "message-ttl": .integer(90000),
            ]
        )
        #expect(policies["chard-short"]?["overflow"] == nil)
        #expect(policies["chard-short"]?["delivery-limit"] == .integer(20))
        #expect(policies["chard-p"] == nil)
        #expect(policies["chard-m"]?["ha-mode"] == .string("all"))
        #expect(policies["chard-m.dead"] == ["ha-mode": .string("all"), "ha-sync-mode": .string("automatic")])
    }

    @Test("Arguments of its own go before policies, and none before the default type of the virtual host")
    func ownArguments() throws {
        let yaml = "queues: {q: {arguments: {x-dead-letter-exchange: late, x-message-ttl: 60000}}, d: {type: quorum}}"
        let plan = try plan(yaml)
        let queue = try #require(plan.queues.first { $0.name == "q" })
        #expect(queue.arguments == ["x-dead-letter-exchange": .string("late"), "x-message-ttl": .long(60000)])
        #expect(plan.policies.map(\.name) == ["chard-d"])
        var found = applied(plan)
        found.defaultQueueType = "quorum"
        for index in found.queues.indices where found.queues[index].name == "q" {
            found.queues[index].arguments["x-queue-type"] = .string("quorum")
        }
        let differences = TopologyDiff(plan: plan, found: found).differences.map(\.subject)
        #expect(!differences.contains("queue q") && !differences.contains("queue d"))
        #expect(problems("queues: {q: {arguments: {x-queue-type: quorum}}}").first?.contains("use the setting type") == true)
        #expect(problems("queues: {q: {arguments: {x-a: [1]}}}").count == 1)
    }

    @Test("Where a queue is mirrored, the delays of its tasks are, too")
    func mirroredDelays() throws {
        let yaml = "queues: {m: {replication: mirrored}}"
        let policy = try #require(try plan(yaml).policies.last)
        #expect(policy.name == "chard-chard.delay")
        #expect(policy.definition == ["ha-mode": .string("all"), "ha-sync-mode": .string("automatic")])
        let pattern = try Regex(policy.pattern)
        #expect(["chard.delay.0", "chard.delay.12", "chard.delay.500ms"].allSatisfy { $0.contains(pattern) })
        #expect(!["chard.delay.quorum.3", "chard.delay", "my.chard.delay.1"].contains { $0.contains(pattern) })
        #expect(try plan(yaml, version: RabbitMQVersion(4, 0)).policies.map(\.name) == ["chard-m"])
        #expect(try plan("queues: {q: {replication: quorum}}").policies.map(\.name) == ["chard-q"])
        var found = applied(try plan(yaml))
        var delay = RabbitMQManagement.Queue(name: "chard.delay.1", policy: "ttl")
        delay.effectivePolicy = ["message-ttl": .integer(1)]
        found.queues.append(delay)
        #expect(
            TopologyDiff(plan: try plan(yaml), found: found).differences.map(\.description) == [
                "different queue chard.delay.1: policy ttl applies instead of chard-chard.delay, and lacks ha-mode=all, "
                    + "ha-sync-mode=automatic"
            ]
        )
    }

    @Test("A version decides what can be asked for")
    func versions() throws {
        let yaml = "queues: {m: {replication: mirrored}, q: {type: quorum}, t: {time_limit: 1h, prefetch: 8}}"
        let four = try plan(yaml, version: RabbitMQVersion(4, 0))
        #expect(four.policies.first { $0.name == "chard-m" }?.definition["ha-mode"] == nil)
        #expect(
            four.notes
                == ["queue m: RabbitMQ 4.0.0 has no mirrored queues; use a new queue with replication: quorum"]
        )
        #expect(four.policies.last?.definition["consumer-timeout"] == .integer(7_200_000))
        let old = try plan(yaml, version: RabbitMQVersion(3, 9, 3))
        #expect(old.policies.last?.definition["consumer-timeout"] == nil)
        #expect(old.policies.first { $0.name == "chard-q" }?.definition["dead-letter-strategy"] == nil)
        let unknown = try plan(yaml, version: nil)
        #expect(unknown.policies.first?.definition["ha-mode"] == .string("all"))
        #expect(unknown.policies.last?.definition["consumer-timeout"] == nil)
    }

    @Test(arguments: ["time_limit: 1h, prefetch: 8", "arguments: {x-consumer-timeout: 7200000}"])
    func holdingQueuesGetTheConsumerTimeout(settings: String) throws {
        let policies = try plan("queues: {t: {\(settings)}}", version: RabbitMQVersion(4, 0)).policies
        let policy = try #require(policies.first { $0.name == "chard-t.waiting" })
        #expect(policy.definition == ["consumer-timeout": .integer(7_200_000)])
        let pattern = try Regex(policy.pattern)
        let names = ["t", "chard.waiting.t.12", "chard.waiting.t.u.0", "chard.turn.t", "chard.turn.tu"]
        #expect(names.filter { $0.contains(pattern) } == ["chard.waiting.t.12", "chard.turn.t"])
    }

    @Test func aHoldingQueueWithAShorterConsumerTimeoutIsReported() {
        func report(_ holding: RabbitMQManagement.Queue) -> String {
            let queue = RabbitMQManagement.Queue(name: "t", effectivePolicy: ["consumer-timeout": .integer(7_200_000)])
            return SettingsCheck.holdingQueueTimeouts([queue, holding]).map { "\($0)" }.joined()
        }
        let name = "chard.waiting.t.0"
        #expect(report(.init(name: name)).contains("set consumer-timeout to 7200000 in a policy"))
        #expect(report(.init(name: name, arguments: ["x-consumer-timeout": .integer(1000)])).contains("delete"))
        #expect(report(.init(name: name, arguments: ["x-consumer-timeout": .integer(7_200_000)])).isEmpty)
    }

    @Test(
        "Versions",
        arguments: [
            ("3.10.8", RabbitMQVersion(3, 10, 8)), ("4.1", RabbitMQVersion(4, 1)),
            ("4.3.0-rc.1", RabbitMQVersion(4, 3)),
        ]
    )
    func version(text: String, version: RabbitMQVersion) {
        #expect(RabbitMQVersion(text) == version)
    }

    @Test("What is no version", arguments: ["", "4", "x.y", ".", "99999999999999999999.1"])
    func noVersion(text: String) {
        #expect(RabbitMQVersion(text) == nil)
    }

    /// The state of a broker on which the plan was applied.
    private func applied(_ plan: TopologyPlan) -> TopologyState {
        var state = TopologyState()
        state.exchanges = plan.exchanges.map { .init(name: $0.name, type: $0.type) }
        state.queues = (plan.queues + plan.delays + plan.gates).map { queue in
            let policy = plan.policies.first { $0.name == "chard-\(queue.name)" }
            return .init(
                name: queue.name,
                arguments: queue.arguments.mapValues { JSONValue($0) },
                policy: policy?.name,
                effectivePolicy: policy?.definition ?? [:]
            )
        }
        state.bindings = plan.bindings.map {
            .init(source: $0.exchange, destination: $0.queue, routingKey: $0.routingKey)
        }
        state.policies = plan.policies
        return state
    }

    @Test("After applying nothing differs; before, everything is missing")
    func same() throws {
        let plan = try plan("queues: {q: {type: quorum}, p: {max_priority: 3}, c: {routing_key: k}}")
        #expect(TopologyDiff(plan: plan, found: applied(plan)).isEmpty)
        let empty = TopologyDiff(plan: plan, found: TopologyState()).differences
        #expect(empty.allSatisfy { $0.kind == .missing })
        let count = plan.exchanges.count + plan.queues.count + plan.bindings.count + plan.policies.count
        #expect(empty.count == count + 1, "and one line for all the delays")
    }

    @Test("Queues for tasks that wait are there before a node fails, where queues are replicated")
    func delaysOfReplicatedQueues() throws {
        let plan = try plan("queues: {q: {type: quorum}, c: {}}")
        #expect(plan.delays.count == 26)
        #expect(plan.delays.first?.name == "chard.delay.level.31ms")
        #expect(plan.delays.last?.name == "chard.delay.level.20")
        #expect(plan.gates.map(\.name) == ["chard.delay.to.q"])
        #expect((plan.delays + plan.gates).allSatisfy { $0.arguments["x-queue-type"] == .string("quorum") })
        #expect(try self.plan("queues: {c: {}}").delays.isEmpty)
        #expect(try self.plan("queues: {c: {replication: mirrored}}").gates.count == 1)
        #expect(try self.plan("queues: {q: {type: quorum}}", version: RabbitMQVersion(3, 9)).delays.isEmpty)
        var found = applied(plan)
        found.queues.removeAll { $0.name.hasPrefix("chard.delay.level.1") }
        let differences = TopologyDiff(plan: plan, found: found).differences
        #expect(differences.map(\.subject) == ["12 of 27 queues for tasks that wait"])
    }

    @Test("Each difference in words")
    func differences() throws {
        let plan = try plan("queues: {a: {}, b: {}}")
        var found = applied(plan)
        found.exchanges[0].type = "topic"
        found.exchanges[1].durable = false
        found.bindings.removeLast()
        found.queues.removeAll { $0.name == "a.dead" }
        for index in found.queues.indices where found.queues[index].name == "b" {
            found.queues[index].arguments = ["x-max-priority": .integer(5), "x-queue-type": .string("classic")]
            found.queues[index].durable = false
            found.queues[index].autoDelete = true
            found.queues[index].policy = "ha-all"
            found.queues[index].effectivePolicy = ["ha-mode": .string("all")]
        }
        found.policies[0].definition["message-ttl"] = .integer(1)
        found.policies.append(.init(name: "chard-gone", pattern: "x", definition: [:]))
        found.policies.append(.init(name: "ha-all", pattern: ".*", definition: ["ha-mode": .string("all")]))
        #expect(
            TopologyDiff(plan: plan, found: found).differences.map(\.description) == [
                "different exchange a: its type is topic, but the settings have direct; "
                    + "clients must declare it as topic. Set "
                    + "`exchange_type: topic`, or delete the exchange and run `chard topology apply`",
                "different exchange b: it is not durable, so it is lost when the broker restarts",
                "missing queue a.dead: dead letters of a would be lost",
                "different queue b: it is not durable, so its messages are lost when the broker restarts",
                "different queue b: it is auto-deleted when its last consumer disconnects",
                "different queue b: it has the arguments x-max-priority=5, but the settings have -. "
                    + "Clients must declare it with its existing arguments. Change the settings to match "
                    + "(type, max_priority, arguments), or delete the queue and run `chard topology apply`",
                "missing binding b → b: routing key b",
                "different policy chard-a: its definition is dead-letter-exchange=\"\", "
                    + "dead-letter-routing-key=a.dead, message-ttl=1, not "
                    + "dead-letter-exchange=\"\", dead-letter-routing-key=a.dead",
                "different queue b: policy ha-all applies instead of chard-b, and lacks dead-letter-exchange=\"\", "
                    + "dead-letter-routing-key=b.dead",
                "leftover policy chard-gone: run `rabbitmqctl clear_policy chard-gone` if no other worker needs it",
            ]
        )
    }
}
