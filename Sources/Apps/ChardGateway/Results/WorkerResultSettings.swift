import CeleryWorker
import ChardRedis

/// How a worker stores results, as far as its replies to `report` and `conf` show. Those replies mask secrets and key
/// prefixes.
struct WorkerResultSettings: Sendable {
    /// The URL of a result backend in Redis contains one of these.
    private static let redisURLParts = ["redis", "sentinel", "valkey", "socket", "unix"]
    private static let unreadableSerializers = ["pickle", "msgpack", "yaml"]
    /// A longer lifetime of results counts as unlimited.
    private static let maxLifetimeSeconds = 1e9

    /// The URL of the worker's result backend.
    private let backend: String?
    /// The worker's Celery settings by their current names, or nil if it did not report them.
    private let settings: [String: CeleryValue]?

    init(report: CeleryValue?, conf: CeleryValue?) {
        // `conf` does not show a URL that comes from the environment.
        let reportText = report?["ok"]?.stringValue ?? ""
        backend = reportText.firstMatch(of: /transport:\S* results:(?<url>\S+)/).map { String($0.url) }

        if let conf = conf?.mapValue, conf["error"] == nil {
            settings = Dictionary(conf.map { (Self.name($0.key), $0.value) }) { first, _ in first }
        } else {
            settings = nil
        }
    }

    /// The current name of a setting. Django's settings have a namespace, and older apps use the names of Celery 3.
    private static func name(_ key: String) -> String {
        let name = String(key.lowercased().trimmingPrefix("celery_"))
        return name == "task_result_expires" ? "result_expires" : name
    }

    /// Why a gateway with the settings `own` cannot see the worker's results. The text continues a sentence whose
    /// subject is the worker.
    ///
    /// - Parameter hasSeenResults: Whether the gateway has read a result of this worker's tasks. The key prefixes must
    ///   then be equal, although the worker masks its prefix.
    func obstacle(for own: ResultBackendSettings, hasSeenResults: Bool) -> String? {
        backendObstacle(for: own) ?? serializerObstacle ?? (hasSeenResults ? nil : keyPrefixObstacle(for: own))
    }

    private func backendObstacle(for own: ResultBackendSettings) -> String? {
        guard let backend else { return nil }
        guard Self.redisURLParts.contains(where: backend.contains) else { return "does not store results in Redis" }

        guard let database = Self.database(in: backend), let ownDatabase = own.url?.database else { return nil }
        return database == ownDatabase ? nil : "stores results in the Redis database \(database), not in \(ownDatabase)"
    }

    private var serializerObstacle: String? {
        guard let serializer = settings?["result_serializer"]?.stringValue else { return nil }
        return Self.unreadableSerializers.contains(serializer) ? "has the result_serializer \(serializer)" : nil
    }

    private func keyPrefixObstacle(for own: ResultBackendSettings) -> String? {
        // An environment adds a prefix that only some workers show.
        guard let settings, own.environmentPrefix.isEmpty else { return nil }
        let workerHasPrefix = settings["result_backend_transport_options"]?["global_keyprefix"] != nil
        let gatewayHasPrefix = !own.keyPrefix.isEmpty
        guard workerHasPrefix != gatewayHasPrefix else { return nil }
        return workerHasPrefix ? "has a global_keyprefix" : "does not have the gateway's result_backend.key_prefix"
    }

    /// The number of the database in a Redis URL, if the URL has one.
    private static func database(in url: String) -> Int? {
        guard let match = url.wholeMatch(of: /rediss?:\/\/[^\/]*\/(?<database>\d+)\/?(?:\?.*)?/) else { return nil }
        return Int(match.database)
    }

    /// A setting with which `chard -A` keeps its revocations apart from those of a gateway without `-A`.
    var separatingSetting: String? {
        ["result_compression", "result_failure_expires"].first(where: isSet)
    }

    private func isSet(_ name: String) -> Bool {
        guard let value = settings?[name] else { return false }
        return !value.isNull
    }

    /// The shortest time for which the worker keeps a final state, if it differs from Celery's default.
    var resultLifetime: Duration? {
        let lifetimes = ["result_expires", "result_failure_expires"].compactMap { settings?[$0].flatMap(Self.seconds) }
        let shortest = lifetimes.filter { 0 < $0 && $0 < Self.maxLifetimeSeconds }.min()
        return shortest.map { .seconds($0) }
    }

    /// Reads a number of seconds, or a `timedelta` as Python prints it.
    private static func seconds(_ value: CeleryValue) -> Double? {
        guard let text = value.stringValue else { return value.doubleValue }
        let timedelta = /(?:(?<days>\d+) days?, )?(?<hours>\d+):(?<minutes>\d+):(?<seconds>[\d.]+)/
        guard let match = text.wholeMatch(of: timedelta) else { return Double(text) }

        let parts = [match.days ?? "0", match.hours, match.minutes, match.seconds].compactMap { Double($0) }
        let secondsPerUnit: [Double] = [86_400, 3600, 60, 1]
        return zip(parts, secondsPerUnit).map(*).reduce(0, +)
    }
}
