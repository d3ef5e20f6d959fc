import CeleryWorker
import ChardCrypto
import ChardRedis

/// The dependencies that all parts of the gateway share.
final class GatewayContext: Sendable {
    let settings: GatewaySettings
    /// The gateway's own environment. Its Redis holds the records of all clients.
    let celery: Celery
    /// The client for the gateway's records. Commands of all requests are pipelined, and time out after `gateway.timeout`.
    let redis: RedisClient
    /// The start of every Redis key of the gateway.
    let prefix: String
    /// The clock of deadlines and delays. Connections use their event loop's clock instead, and rules that replicas
    /// share use Redis' clock.
    let clock: any EngineClock

    var logger: Logger { celery.logger }

    init(celery: Celery, settings: GatewaySettings, clock: any EngineClock = SystemClock()) throws(GatewayError) {
        guard let results = celery.store else {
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

    /// Encrypts data for Redis if encryption is configured, and otherwise returns it unchanged.
    func encryptedIfConfigured(_ bytes: [UInt8]) -> [UInt8] {
        celery.configuration.encryption.keys?.encrypt(bytes) ?? bytes
    }
}
