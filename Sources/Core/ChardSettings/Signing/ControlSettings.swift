/// Restrictions on remote control (`control:` in queues.yaml).
package struct ControlSettings: Sendable {
    /// The commands that `inspect` stands for. Celery also counts `hello`, but that one adds revoked IDs.
    private static let inspect: Set<String> = [
        "active", "active_queues", "clock", "conf", "heartbeat", "memdump", "memsample", "objgraph", "ping",
        "query_task", "registered", "report", "reserved", "revoked", "scheduled", "stack", "stats",
    ]

    /// The commands that the worker obeys; nil for all.
    package var allowed: Set<String>?

    init() {}

    init(reading reader: SettingsReader) {
        guard let values = reader.values(ConfigKeys.Control.allow) else { return }
        allowed = Set(values.flatMap { $0.text == "inspect" ? Self.inspect : [$0.text] })
    }
}
