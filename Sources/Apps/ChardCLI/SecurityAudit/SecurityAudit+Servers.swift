import CeleryWorker
import ChardAdmin
import ChardConsul
import ChardIO
import ChardRabbitMQManagement
import ChardRedis
import ChardServices

/// Asks RabbitMQ, Redis and Consul what the configured credentials can do.
extension SecurityAudit {
    func broker() async -> [SecurityFinding] {
        var findings: [SecurityFinding] = []
        for url in configuration.broker.urls {
            if let server = url.redis {
                findings += await redis("broker", server)
                continue
            }
            let usesCertificate = url.loginMethod == .external
            if !usesCertificate {
                findings += SecurityFinding.rabbitMQLogin("broker", user: url.user, password: url.password)
            }
            var settings = configuration.broker
            settings.urls = [url]
            do {
                let (admin, _) = try await AMQPBrokerAdmin.connect(settings, name: "chard check")
                do {
                    let broad = try await admin.permissionsOnAnyQueue()
                    let user = usesCertificate ? "the certificate's user" : "user \(url.user)"
                    findings.append(.brokerUser(user, virtualHost: url.virtualHost, broad: broad))
                } catch {
                    findings.append(.unchecked("broker", error))
                }
                await admin.close()
            } catch {
                findings.append(.unchecked("broker", error))
            }
        }
        return findings
    }

    func management() async -> [SecurityFinding] {
        guard let client = RabbitMQManagement(configuration.management) else { return [] }
        let login = SecurityFinding.rabbitMQLogin("management", user: client.url.user, password: client.url.password)
        do {
            return login + [.managementUser(client.url.user, tags: try await client.ownTags())]
        } catch {
            return login + [.unchecked("management", error)]
        }
    }

    func redis() async -> [SecurityFinding] {
        let results = configuration.resultBackend.url
        let state = configuration.state.url
        var findings: [SecurityFinding] = []
        if let results { findings += await redis("result_backend", results) }
        if let state, state != results { findings += await redis("state", state) }
        return findings
    }

    private func redis(_ setting: String, _ url: RedisURL) async -> [SecurityFinding] {
        let client = RedisClient(url: url)
        defer { client.close() }
        var findings: [SecurityFinding] = []
        do {
            let excess = try await RedisPrivileges.excess(client, timeout: Self.timeout)
            findings.append(.redisUser(setting, user: url.user, excess: excess))
        } catch {
            return [setting == "broker" ? .unchecked(setting, error.ofBroker(at: url)) : .unchecked(setting, error)]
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

    func consul() async -> [SecurityFinding] {
        let settings = configuration.consul
        var anonymous = settings
        anonymous.token = nil
        anonymous.tokenFile = nil
        let changeSettings = ConsulPermission(.write, "key", settings.settingsPrefix)
        let excess = [
            (ConsulPermission(.write, "acl", ""), "manage ACLs"),
            (ConsulPermission(.write, "operator", ""), "reconfigure the cluster"),
            (ConsulPermission(.write, "key", "key-of-another-application"), "write any key"),
            (ConsulPermission(.write, "service", "service-of-another-application"), "register any service"),
        ]
        do {
            guard let client = try settings.client()?.within(Self.timeout) else { return [] }
            let denied = try await client.missing(excess.map(\.0)).map(\.description)
            if try await anonymous.client()?.within(Self.timeout).missing([changeSettings]).isEmpty == true {
                return [
                    SecurityFinding(
                        .problem,
                        "consul",
                        "a request without a token can change the workers' settings in \(settings.settingsPrefix)",
                        fix: """
                            enable ACLs with default_policy = "deny", and set consul.token; see \
                            docs/security/permissions.md
                            """
                    )
                ]
            }
            let granted = excess.filter { !denied.contains($0.0.description) }.map(\.1)
            guard !granted.isEmpty else { return [.ok("consul", "ACLs are enforced, and the token is restricted")] }
            return [
                SecurityFinding(
                    .problem,
                    "consul",
                    "the token can \(granted.joined(separator: ", "))",
                    fix: "use a token with the policy in docs/security/permissions.md"
                )
            ]
        } catch {
            return [.unchecked("consul", error)]
        }
    }
}
