import CeleryWorker
import ChardRedis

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

/// A part of the gateway that may have background work, health checks or metrics.
protocol GatewayPart: Sendable {
    /// Runs until it is cancelled, which happens after the last request has been answered.
    func run(in gateway: Gateway) async
    /// Returns within two seconds.
    func checks() async -> [ProcessHealth.Check]
    func metrics() -> [HealthMetric]
    func close()
}

extension GatewayPart {
    func run(in gateway: Gateway) async {}
    func checks() async -> [ProcessHealth.Check] { [] }
    func metrics() -> [HealthMetric] { [] }
    func close() {}
}

/// The dependencies that all parts share.
final class GatewayContext: Sendable {
    let settings: GatewaySettings
    /// The gateway's own environment. Its Redis holds the records of all clients.
    let celery: Celery
    /// Calls from all connections are pipelined, and time out after `gateway.timeout`.
    let redis: RedisClient
    /// The start of every Redis key of the gateway.
    let prefix: String
    /// Timers of connections use their event loop's clock instead, and rules that replicas share use Redis' clock.
    let clock: any EngineClock

    var logger: Logger { celery.logger }

    init(celery: Celery, settings: GatewaySettings, clock: any EngineClock = SystemClock()) throws(GatewayError) {
        guard let results = celery.results else {
            throw GatewayError(
                "cannot start the gateway without Redis: it stores tasks and limits there; set result_backend.url"
            )
        }
        self.settings = settings
        self.celery = celery
        self.clock = clock
        var options = RedisClientOptions(timeout: settings.timeout, onDenial: celery.onDenial)
        options.connection.clientName = "chard-gateway"
        options.connection.awaitsReplica = results.client.url.hasSuccessors
        redis = RedisClient(url: results.client.url, options: options)
        prefix = results.commands.globalPrefix + "chard:gateway:"
    }

    /// The start of a client's keys. The hash tag keeps them in one slot of a cluster, so one script can use them all.
    func prefix(of client: String) -> String { "\(prefix){\(client)}:" }
}
