import CeleryWorker
import ChardAdmin
import ChardIO
import ChardRedis

/// Gathers what `chard check` wants to know of Redis.
enum CheckResultBackend {
    private static let subject = "result backend"

    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let settings = configuration.resultBackend
        if settings.isRPC {
            return [.init(.note, subject, "rpc://: results are sent only to each producer's reply queue")]
        }
        guard let url = settings.url else {
            if configuration.python?.manifest.hasForeignBackend == true {
                return [.init(.note, subject, "not checked: only the app connects to it")]
            }
            return [.init(.note, subject, "none: results are not stored, so clients cannot wait for them")]
        }
        let client = RedisClient(url: url)
        defer { client.close() }
        let timeout = min(settings.timeout, .seconds(5))
        do {
            var findings: [SettingsCheck.Finding] = []
            if url.isCluster {
                let state = try await client.send(RedisCommand("CLUSTER", "INFO"), timeout: timeout)
                findings = SettingsCheck.redisCluster(info: state.text ?? "", keyPrefix: settings.keyPrefix)
            }
            var infos: [(server: RedisURL, answer: RedisValue)] = []
            do throws(RedisError) {
                infos = try await client.askAll(RedisCommand("INFO"), timeout: timeout)
            } catch .server(let error) where error.code == "NOPERM" || error.message.hasPrefix("unknown command") {
                // Workers do not need INFO, and some hosts disable it.
                let text = "\(url): INFO is not available, so the version, memory and eviction policy are not checked"
                findings.append(.init(.note, subject, text))
            }
            for (server, info) in infos {
                guard let text = info.text else {
                    return [.init(.problem, subject, "\(server): the reply to INFO is not from a Redis server")]
                }
                let name = url.isCluster ? "\(subject), \(server.servers.first?.description ?? "")" : subject
                findings += SettingsCheck.redis(info: text, expires: settings.expires, subject: name)
            }
            let missing = try await RedisPermissions.missing(for: configuration, client: client, timeout: timeout)
            return findings + SettingsCheck.redisPermissions(missing, user: url.user)
        } catch {
            return [.init(.problem, subject, "\(url): \(error)")]
        }
    }
}
