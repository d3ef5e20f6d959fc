import CeleryWorker

/// One of `gateway.clients`: an authenticated caller, with its permissions and limits.
final class GatewayClient: Sendable {
    let name: String
    let policy: ClientPolicy
    let limits: ClientLimits
    let processAccess: ProcessAccess
    /// Nil if the client may not use webhooks.
    let webhooks: WebhookPolicy?
    let maxBodyBytes: Int
    /// The deepest nesting of a request's JSON body.
    let maxDepth: Int

    init(name: String, reading reader: SettingsReader, tenantTasks: [GlobPattern]) {
        let keys = ConfigKeys.Clients.self
        self.name = name
        policy = ClientPolicy(client: name, reading: reader, tenantTasks: tenantTasks)
        limits = ClientLimits(reading: reader)
        processAccess = ProcessAccess(client: name, reading: reader)
        webhooks = WebhookPolicy(reading: reader)
        maxBodyBytes = reader.size(keys.maxBody, in: 1024...(64 << 20)) ?? 1 << 20
        // Workers reject messages with more than 128 levels.
        maxDepth = reader.integer(keys.maxDepth, in: 4...100) ?? 32
    }
}
