import ChardAMQP
import ChardHTTP
import ChardRabbitMQManagement

/// What differs between a plan and a broker. It only tells; nothing is deleted or changed by it.
package struct TopologyDiff: Sendable, Hashable {
    package struct Difference: Sendable, Hashable, CustomStringConvertible {
        package enum Kind: String, Sendable, Hashable {
            /// `chard topology apply` makes it.
            case missing
            /// It exists with other properties and is used as it is.
            case different
            /// It is Chard's and no longer wanted; to be deleted by hand.
            case leftover
        }

        package var kind: Kind
        /// E.g. `queue inference`.
        package var subject: String
        package var detail: String

        package init(_ kind: Kind, _ subject: String, _ detail: String = "") {
            self.kind = kind
            self.subject = subject
            self.detail = detail
        }

        package var description: String { "\(kind.rawValue) \(subject)" + (detail.isEmpty ? "" : ": \(detail)") }
    }

    package private(set) var differences: [Difference] = []

    package var isEmpty: Bool { differences.isEmpty }

    package init(plan: TopologyPlan, found: TopologyState, defaultQueueType: QueueSettings.Kind? = nil) {
        let type = found.defaultQueueType ?? "classic"
        if let wanted = defaultQueueType?.rawValue, wanted != type {
            add(
                .different,
                "default type of queues",
                "it is \(type), but the settings have \(wanted); run `chard topology apply`"
            )
        }
        let queues = Dictionary(found.queues.map { ($0.name, $0) }, uniquingKeysWith: { a, _ in a })
        compareExchanges(plan, found)
        for queue in plan.queues { compare(queue, queues[queue.name], found.defaultQueueType) }
        let waiting = plan.delays + plan.gates
        let missing = waiting.filter { queues[$0.name] == nil }
        if !missing.isEmpty {
            add(
                .missing,
                "\(missing.count) of \(waiting.count) queues for tasks that wait",
                "if they are created while a node is down, they may hold back their tasks until that node restarts"
            )
        }
        compareBindings(plan, found)
        comparePolicies(plan, found)
    }

    private mutating func add(_ kind: Difference.Kind, _ subject: String, _ detail: String = "") {
        differences.append(Difference(kind, subject, detail))
    }

    private mutating func compareExchanges(_ plan: TopologyPlan, _ found: TopologyState) {
        for exchange in plan.exchanges {
            let subject = "exchange \(exchange.name)"
            guard let existing = found.exchanges.first(where: { $0.name == exchange.name }) else {
                add(.missing, subject)
                continue
            }
            if existing.type != exchange.type {
                add(
                    .different,
                    subject,
                    """
                    its type is \(existing.type), but the settings have \(exchange.type); clients must declare it as \
                    \(existing.type). Set `exchange_type: \(existing.type)`, or delete the exchange and run `chard \
                    topology apply`
                    """
                )
            }
            if !existing.durable {
                add(.different, subject, "it is not durable, so it is lost when the broker restarts")
            }
        }
    }

    private mutating func compare(_ queue: TopologyPlan.Queue, _ found: RabbitMQManagement.Queue?, _ defaultType: String?) {
        let subject = "queue \(queue.name)"
        guard let found else {
            add(.missing, subject, queue.deadLettersOf.map { "dead letters of \($0) would be lost" } ?? "")
            return
        }
        if !found.durable {
            add(.different, subject, "it is not durable, so its messages are lost when the broker restarts")
        }
        if found.autoDelete { add(.different, subject, "it is auto-deleted when its last consumer disconnects") }
        if found.exclusive == true { add(.different, subject, "it is exclusive to one connection") }
        let type = JSONValue.string(defaultType ?? "classic")
        let wanted = queue.arguments.mapValues { JSONValue($0) }.filter { $0.key != "x-queue-type" || $0.value != type }
        let existing = found.declaredArguments(defaultType: defaultType)
        guard wanted != existing else { return }
        add(
            .different,
            subject,
            """
            it has the arguments \(existing.summary), but the settings have \(wanted.summary). Clients must declare \
            it with its existing arguments. Change the settings to match (type, max_priority, arguments), or delete \
            the queue and run `chard topology apply`
            """
        )
    }

    private mutating func compareBindings(_ plan: TopologyPlan, _ found: TopologyState) {
        for binding in plan.bindings {
            let exists = found.bindings.contains {
                $0.source == binding.exchange && $0.destination == binding.queue && $0.destinationType == "queue"
                    && $0.routingKey == binding.routingKey
            }
            if !exists {
                add(.missing, "binding \(binding.exchange) → \(binding.queue)", "routing key \(binding.routingKey)")
            }
        }
    }

    private mutating func comparePolicies(_ plan: TopologyPlan, _ found: TopologyState) {
        for policy in plan.policies {
            let subject = "policy \(policy.name)"
            if let existing = found.policies.first(where: { $0.name == policy.name }) {
                if existing != policy {
                    add(
                        .different,
                        subject,
                        "its definition is \(existing.definition.summary), not \(policy.definition.summary)"
                    )
                }
            } else {
                add(.missing, subject, policy.definition.summary)
            }
            compareRule(of: policy, found.queues)
        }
        let wanted = Set(plan.policies.map(\.name))
        for policy in found.policies
        where policy.name.hasPrefix(TopologyPlan.policyPrefix) && !wanted.contains(policy.name) {
            add(
                .leftover,
                "policy \(policy.name)",
                "run `rabbitmqctl clear_policy \(policy.name)` if no other worker needs it"
            )
        }
    }

    /// Of several policies that match a queue only one rules it.
    private mutating func compareRule(of policy: RabbitMQManagement.Policy, _ queues: [RabbitMQManagement.Queue]) {
        guard let pattern = try? Regex(policy.pattern) else { return }
        for queue in queues where queue.name.contains(pattern) {
            guard let ruling = queue.policy, ruling != policy.name else { continue }
            let lacking = policy.definition.filter { queue.effectivePolicy[$0.key] != $0.value }
            guard !lacking.isEmpty else { continue }
            add(
                .different,
                "queue \(queue.name)",
                "policy \(ruling) applies instead of \(policy.name), and lacks \(lacking.summary)"
            )
        }
    }
}

extension JSONValue {
    package init(_ argument: QueueArgument) {
        switch argument {
        case .string(let value): self = .string(value)
        case .integer(let value): self = .integer(Int(value))
        case .long(let value): self = .integer(Int(value))
        case .bool(let value): self = .bool(value)
        case .table(let values): self = .object(values.mapValues { JSONValue($0) })
        }
    }
}
