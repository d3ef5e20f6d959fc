import ChardRedis

/// What a worker's user may not do in Redis and must, found out without changing anything there.
package enum RedisRights {
    /// Redis from 7.0 tells what a user may do. The names of keys and channels are no keys of the script, or Redis would refuse
    /// it for the first that is not allowed.
    private static let script = RedisScript(
        """
        local missing = {}
        local function try(what, ...)
            if not redis.acl_check_cmd(...) then missing[#missing + 1] = what end
        end
        if not redis.acl_check_cmd then return missing end
        local names = #ARGV
        for i = 1, names do
            try('keys ' .. ARGV[i] .. '*', 'SET', ARGV[i] .. 'check', '1')
        end
        try('channels ' .. ARGV[1] .. '*', 'PUBLISH', ARGV[1] .. 'check', '1')
        if #missing > 0 then return missing end
        local key = ARGV[1] .. 'check'
        for _, call in ipairs({
            {'GET', key}, {'DEL', key}, {'EXPIRE', key, '1'}, {'INCR', key}, {'HSET', key, 'a', '1'}, {'HGETALL', key},
            {'ZADD', key, '1', 'a'}, {'ZRANGE', key, '0', '1'}, {'SUBSCRIBE', key}, {'SCRIPT', 'LOAD', 'return 1'},
        }) do
            try('command ' .. call[1], unpack(call))
        end
        return missing
        """
    )

    /// What begins the names of a worker's keys; the first is that of results, which are channels as well.
    static func names(_ configuration: WorkerConfiguration) -> [String] {
        let settings = configuration.resultBackend
        let commands = RedisResultCommands(keyPrefix: settings.keyPrefix, expires: nil)
        var names = ["celery-task-meta-", "celery-taskset-meta-", "chard-"].map { commands.prefix + $0 }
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
    /// Rights in Redis that a worker needs and its user lacks.
    package static func redisRights(_ missing: [String], user: String?) -> [Finding] {
        guard !missing.isEmpty else { return [] }
        let user = user ?? "default"
        let text =
            """
            user \(user) lacks permissions: \(missing.joined(separator: ", ")); grant them with `ACL SETUSER \(user) \
            …` and the rules in docs/permissions.md
            """
        return [Finding(.problem, "result backend rights", text)]
    }
}
