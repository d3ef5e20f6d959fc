import ChardRedis

/// Finds the Redis permissions that a worker lacks, without changing anything.
package enum RedisPermissions {
    private static let script = LuaLibrary.standard.script(PackageResources.missing_permissions_lua)

    /// The prefixes of a worker's keys. The first is that of results, which are also channels.
    static func names(_ configuration: WorkerConfiguration) -> [String] {
        let settings = configuration.resultBackend
        let commands = RedisResultCommands(keyPrefix: settings.keyPrefix, expires: nil)
        var names = ["celery-task-meta-", "celery-taskset-meta-", "chard-"].map { commands.prefix + $0 }
        // In a cluster, keys that are used together begin with a hash tag.
        if settings.url?.isCluster == true, !RedisSlot.hasTag(commands.prefix) {
            names.append("{" + commands.prefix + "chard-")
            // The claims on tokens have theirs after the prefix.
            if !commands.prefix.isEmpty { names.append(commands.prefix + "{chard-") }
        }
        if !configuration.beat.entries.isEmpty { names.append(settings.keyPrefix + configuration.beat.keyPrefix) }
        if let partitions = configuration.catalogue.partitions {
            names.append(settings.keyPrefix + partitions.keyPrefix)
        }
        return names
    }

    /// What the user lacks, e.g. `keys chard-*`.
    package static func missing(
        for configuration: WorkerConfiguration,
        client: RedisClient,
        timeout: Duration
    ) async throws(RedisError) -> [String] {
        do throws(RedisError) {
            let answer = try await client.evaluate(script, arguments: names(configuration), timeout: timeout)
            guard case .array(let values) = answer else { return [] }
            return values.compactMap(\.text)
        } catch .server(let error) where error.isRefusal {
            return ["command EVAL"]
        }
    }
}

extension SettingsCheck {
    /// Reports missing Redis permissions.
    package static func redisPermissions(
        _ missing: [String],
        user: String?,
        subject: String = "result backend rights"
    ) -> [Finding] {
        guard !missing.isEmpty else { return [] }
        let user = user ?? "default"
        let text =
            """
            user \(user) lacks permissions: \(missing.joined(separator: ", ")); grant them with `ACL SETUSER \(user) \
            …` and the rules in docs/security/permissions.md
            """
        return [Finding(.problem, subject, text)]
    }
}
