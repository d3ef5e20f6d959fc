import ArgumentParser
import CeleryWorker
import ChardAdmin
import ChardHTTP
import ChardRabbitMQ
import ChardRabbitMQManagement

/// `chard topology apply`: declares what is missing and sets policies. It deletes nothing.
struct TopologyApply: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply",
        abstract: "Declare missing exchanges, queues and bindings, and set policies. Never deletes anything."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    func run() async throws {
        let configuration = try settings.load()
        if configuration.broker.isRedis {
            show(try await RedisTopology.apply(configuration))
            return output.note(RedisTopology.note)
        }
        var steps = try await EnvironmentSetup.createVirtualHost(configuration)
        let (admin, url) = try await AMQPBrokerAdmin.connect(configuration.broker, name: "chard topology apply")
        let version = RabbitMQVersion(admin.brokerVersion)
        let plan = TopologyPlan(queues: configuration.catalogue.allQueues, version: version)
        let management = configuration.management.client
        if let management, let type = configuration.management.defaultQueueType {
            // Before the queues, some of which may have no type of their own.
            steps.append(
                try await TopologyPlan.setDefaultQueueType(type, through: management, virtualHost: url.virtualHost)
            )
        }
        steps += try await plan.declare(on: admin)
        await admin.close()
        if let management {
            steps += try await plan.setPolicies(through: management, virtualHost: url.virtualHost)
        }
        show(steps)
        for note in plan.notes { output.note(note) }
        if management == nil, !plan.policies.isEmpty {
            output.note(
                """
                management.url is not set, so no policies were applied; the queues still work, but only Chard workers \
                dead-letter messages
                """
            )
        }
        if steps.contains(where: { $0.outcome == .failed }) || !plan.notes.isEmpty { throw ExitCode.failure }
    }

    private func show(_ steps: [TopologyPlan.Step]) {
        var table = TextTable("outcome", "what", "detail")
        for step in steps { table.add(step.outcome.rawValue, output.reworded(step.subject), step.detail) }
        output.show(table)
        guard !steps.contains(where: { $0.outcome == .failed }) else { return }
        let changes = steps.count { $0.outcome == .created }
        output.confirm(changes == 0 ? "Nothing had to be changed." : "Made \(changes.counted("change")) to the broker.")
    }
}

extension ManagementSettings {
    /// nil without a URL.
    var client: RabbitMQManagement? { RabbitMQManagement(self) }
}
