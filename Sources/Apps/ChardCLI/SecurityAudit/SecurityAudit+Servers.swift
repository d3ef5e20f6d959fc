import CeleryWorker
import ChardAdmin
import ChardConsul
import ChardIO
import ChardRabbitMQManagement
import ChardRedis
import ChardServices

/// Asks RabbitMQ, Redis and Consul what the configured credentials can do.
extension SecurityAudit {
    /// What a Redis server is used for. The raw value is the name of its section in the settings.
    private enum RedisUse: String {
        case broker
        case resultBackend = "result_backend"
        case state
    }

    /// A permission in Consul that no part of Chard needs.
    private struct ExcessivePermission {
        let permission: ConsulPermission
        /// What the permission allows, as it reads after "the token can".
        let ability: String

        init(toWrite resource: String, named name: String = "", ability: String) {
            permission = ConsulPermission(.write, resource, name)
            self.ability = ability
        }
    }

    /// Checks the credentials of every broker URL.
    func broker() async -> [SecurityFinding] {
        var findings: [SecurityFinding] = []
        for url in configuration.broker.urls {
            if let server = url.redis {
                findings += await redis(at: server, usedFor: .broker)
            } else {
                findings += await rabbitMQ(url)
            }
        }
        return findings
    }

    private func rabbitMQ(_ url: BrokerURL) async -> [SecurityFinding] {
        var findings: [SecurityFinding] = []
        let usesCertificate = url.loginMethod == .external
        if !usesCertificate {
            findings += SecurityFinding.rabbitMQLogin("broker", user: url.user, password: url.password)
        }

        var settings = configuration.broker
        settings.urls = [url]
        do {
            let (admin, _) = try await AMQPBrokerAdmin.connect(settings, name: "chard check")
            do {
                let broadPermissions = try await admin.permissionsOnAnyQueue()
                let user = usesCertificate ? "the certificate's user" : "user \(url.user)"
                findings.append(.brokerUser(user, virtualHost: url.virtualHost, broad: broadPermissions))
            } catch {
                findings.append(.unchecked("broker", error))
            }
            await admin.close()
        } catch {
            findings.append(.unchecked("broker", error))
        }
        return findings
    }

    /// Checks the user of RabbitMQ's management API, if that is configured.
    func management() async -> [SecurityFinding] {
        guard let client = RabbitMQManagement(configuration.management) else { return [] }
        let login = SecurityFinding.rabbitMQLogin("management", user: client.url.user, password: client.url.password)
        do {
            return login + [.managementUser(client.url.user, tags: try await client.ownTags())]
        } catch {
            return login + [.unchecked("management", error)]
        }
    }

    /// Checks the Redis servers of the result backend and of the shared state.
    func redis() async -> [SecurityFinding] {
        let results = configuration.resultBackend.url
        let state = configuration.state.url
        var findings: [SecurityFinding] = []
        if let results { findings += await redis(at: results, usedFor: .resultBackend) }
        if let state, state != results { findings += await redis(at: state, usedFor: .state) }
        return findings
    }

    /// Checks one Redis for excessive permissions, anonymous access, and sentinels without a password.
    private func redis(at url: RedisURL, usedFor use: RedisUse) async -> [SecurityFinding] {
        let setting = use.rawValue
        let client = RedisClient(url: url)
        defer { client.close() }

        var findings: [SecurityFinding] = []
        do {
            let excess = try await RedisPrivileges.excess(client, timeout: Self.timeout)
            findings.append(.redisUser(setting, user: url.user, excess: excess))
        } catch {
            return [use == .broker ? .unchecked(setting, error.ofBroker(at: url)) : .unchecked(setting, error)]
        }

        if await RedisPrivileges.acceptsAnonymous(url, timeout: Self.timeout) {
            let hasOtherGuard = url.servers.isEmpty || url.tls?.certificatePath != nil
            findings.append(.anonymousRedis(setting, hasOtherGuard: hasOtherGuard))
        }
        if case .sentinel(let sentinels) = url.endpoint, sentinels.password == nil {
            findings.append(
                SecurityFinding(
                    sentinels.tls?.certificatePath == nil ? .problem : .note,
                    setting,
                    "the sentinels accept commands without a password, such as a change of the primary",
                    fix: "set requirepass on the sentinels, and add sentinel_password to the URL"
                )
            )
        }
        return findings
    }

    /// Checks that Consul enforces ACLs, and that the token has no more permissions than it needs.
    func consul() async -> [SecurityFinding] {
        let excessive = [
            ExcessivePermission(toWrite: "acl", ability: "manage ACLs"),
            ExcessivePermission(toWrite: "operator", ability: "reconfigure the cluster"),
            ExcessivePermission(toWrite: "key", named: "key-of-another-application", ability: "write any key"),
            ExcessivePermission(
                toWrite: "service",
                named: "service-of-another-application",
                ability: "register any service"
            ),
        ]

        do {
            guard let client = try configuration.consul.client()?.within(Self.timeout) else { return [] }
            let denied = try await client.missing(excessive.map(\.permission)).map(\.description)
            if let finding = try await anonymousConsulAccess() { return [finding] }

            let abilities = excessive.filter { !denied.contains($0.permission.description) }.map(\.ability)
            guard !abilities.isEmpty else { return [.ok("consul", "ACLs are enforced, and the token is restricted")] }
            return [
                SecurityFinding(
                    .problem,
                    "consul",
                    "the token can \(abilities.joined(separator: ", "))",
                    fix: "use a token with the policy in docs/security/permissions.md"
                )
            ]
        } catch {
            return [.unchecked("consul", error)]
        }
    }

    /// Returns a problem if a request without a token may change the workers' settings.
    private func anonymousConsulAccess() async throws -> SecurityFinding? {
        var settings = configuration.consul
        let changeSettings = ConsulPermission(.write, "key", settings.settingsPrefix)
        settings.token = nil
        settings.tokenFile = nil

        let missing = try await settings.client()?.within(Self.timeout).missing([changeSettings])
        guard let missing, missing.isEmpty else { return nil }
        return SecurityFinding(
            .problem,
            "consul",
            "a request without a token can change the workers' settings in \(configuration.consul.settingsPrefix)",
            fix: #"enable ACLs with default_policy = "deny", and set consul.token; see docs/security/permissions.md"#
        )
    }
}
