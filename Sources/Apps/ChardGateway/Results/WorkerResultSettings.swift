import CeleryWorker
import ChardRedis

/// How a worker stores results, as far as its replies to `report` and `conf` show. They mask secrets and key prefixes.
struct WorkerResultSettings: Sendable {
    private let backend: String?
    private let settings: [String: CeleryValue]?

    init(report: CeleryValue?, conf: CeleryValue?) {
        // `conf` does not show a URL that comes from the environment.
        backend = (report?["ok"]?.stringValue?.firstMatch(of: /transport:\S* results:(\S+)/)).map { String($0.1) }
        settings = conf?.mapValue.flatMap { map in
            map["error"] == nil ? Dictionary(map.map { (Self.name($0.key), $0.value) }) { first, _ in first } : nil
        }
    }

    /// Django's settings have a namespace, and older apps use the names of Celery 3.
    private static func name(_ key: String) -> String {
        let name = String(key.lowercased().trimmingPrefix("celery_"))
        return name == "task_result_expires" ? "result_expires" : name
    }

    /// Why a gateway with these settings cannot see the worker's results, as in "worker@host …".
    ///
    /// - Parameter hasSeenResults: Outranks the key prefix, whose value is unknown.
    func obstacle(for own: ResultBackendSettings, hasSeenResults: Bool) -> String? {
        if let backend {
            guard ["redis", "sentinel", "valkey", "socket", "unix"].contains(where: backend.contains) else {
                return "does not store results in Redis"
            }
            let number = backend.wholeMatch(of: /rediss?:\/\/[^\/]*\/(\d+)\/?(?:\?.*)?/).flatMap { Int($0.1) }
            if let number, let ours = own.url?.database, number != ours {
                return "stores results in the Redis database \(number), not in \(ours)"
            }
        }
        guard let settings else { return nil }
        if let serializer = settings["result_serializer"]?.stringValue,
            ["pickle", "msgpack", "yaml"].contains(serializer)
        {
            return "has the result_serializer \(serializer)"
        }
        let hasPrefix = settings["result_backend_transport_options"]?["global_keyprefix"] != nil
        // An environment adds a prefix that only some workers show.
        guard !hasSeenResults, own.environmentPrefix.isEmpty, hasPrefix == own.keyPrefix.isEmpty else { return nil }
        return hasPrefix ? "has a global_keyprefix" : "does not have the gateway's result_backend.key_prefix"
    }

    /// A setting with which `chard -A` keeps its revocations apart from those of a gateway without `-A`.
    var separatingSetting: String? {
        ["result_compression", "result_failure_expires"].first { settings?[$0]?.isNull == false }
    }

    /// The shortest time for which it keeps a final state, if it differs from Celery's default.
    var resultLifetime: Duration? {
        ["result_expires", "result_failure_expires"].compactMap { settings?[$0].flatMap(Self.seconds) }
            .filter { 0 < $0 && $0 < 1e9 }.min().map { .seconds($0) }
    }

    /// A number, or a `timedelta` as Python prints it.
    private static func seconds(_ value: CeleryValue) -> Double? {
        guard let text = value.stringValue else { return value.doubleValue }
        guard let match = text.wholeMatch(of: /(?:(\d+) days?, )?(\d+):(\d+):([\d.]+)/) else { return Double(text) }
        let parts = [match.1 ?? "0", match.2, match.3, match.4].compactMap { Double($0) }
        return zip(parts, [86_400, 3600, 60, 1]).map(*).reduce(0, +)
    }
}
