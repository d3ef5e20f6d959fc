/// The parts of one replica. All state that outlives a request is in Redis, so any replica can serve any request.
final class Gateway: Sendable {
    let context: GatewayContext
    let access: Access
    let limits: Limits
    let environments: Environments
    let webhooks: Webhooks
    let tasks: TaskService
    let processes = ProcessService()

    init(_ context: GatewayContext) throws {
        self.context = context
        access = try Access(context)
        limits = Limits(context)
        environments = try Environments(context)
        webhooks = try Webhooks(context)
        tasks = try TaskService(context, environments: environments.all)
    }

    var parts: [any GatewayPart] { [access, limits, environments, webhooks, processes, tasks] }
}
