import ChardMonitorModel

/// A service that the autoscaler looks after, as a row of a table.
struct ScaledServiceRow: Sendable {
    struct Measure: Sendable {
        var measureName: String
        var measureValue: String
    }

    var serviceName: String
    var serviceQuery: String
    var replicas: Int
    var replicasText: String
    /// `4 running, 6 wanted`.
    var replicasNote: String?
    var minimum: Int
    var maximum: Int
    var isFull: Bool
    var queues: [Queue]
    var measures: [Measure]
    var cooldown: String?
    var reason: String

    struct Queue: Sendable {
        var queueName: String
        var queuePath: String
    }

    init(_ service: ScaledService, query: String) {
        serviceName = service.name
        serviceQuery = query
        replicas = service.replicas
        let running = service.running ?? service.replicas
        replicasText = Format.count(service.replicas)
        let notes = [
            running == service.replicas ? nil : "\(Format.count(running)) running",
            service.wanted.flatMap { $0 == service.replicas ? nil : "\(Format.count($0)) desired" },
        ].compactMap { $0 }
        replicasNote = notes.isEmpty ? nil : notes.joined(separator: ", ")
        (minimum, maximum) = (service.minimum, service.maximum)
        isFull = service.replicas >= service.maximum && service.maximum > service.minimum
        queues = service.queues.map { Queue(queueName: $0, queuePath: "/queues/\(Format.path($0))") }
        measures = Self.measures(service.metrics)
        cooldown = service.cooldown > 0 ? Format.duration(service.cooldown.rounded()) : nil
        reason = service.reason
    }

    /// Those that are known in the order in which people ask for them, then the others by name.
    static func measures(_ metrics: [String: Double]) -> [Measure] {
        sorted(metrics).map { Measure(measureName: label($0.key), measureValue: text($0.value, of: $0.key)) }
    }

    static func sorted<Value>(_ metrics: [String: Value]) -> [(key: String, value: Value)] {
        func place(_ name: String) -> Int { names.firstIndex { $0.name == name } ?? names.count }
        return metrics.sorted { (place($0.key), $0.key) < (place($1.key), $1.key) }
    }

    static func label(_ metric: String) -> String {
        names.first { $0.name == metric }?.label ?? metric.replacing("_", with: " ")
    }

    static func text(_ value: Double, of metric: String) -> String {
        names.first { $0.name == metric }?.text(value) ?? plain(value)
    }

    private static let names: [(name: String, label: String, text: @Sendable (Double) -> String)] = [
        ("queue_length", "waiting", plain), ("oldest_message", "oldest", { Format.duration($0) }),
        ("arrival_rate", "arriving", Format.rate), ("finish_rate", "finished", Format.rate),
        ("active", "running", plain), ("paused", "paused", plain), ("parked", "parked", plain),
        ("cpu", "CPU", { Format.percent($0 / 100) }), ("memory", "memory", { Format.percent($0 / 100) }),
    ]

    /// `12,345`, `0.25`.
    private static func plain(_ value: Double) -> String {
        value == value.rounded() || value.magnitude >= 100
            ? Format.count(Int(min(max(value.rounded(), -1e15), 1e15)))
            : "\((value * 100).rounded() / 100)"
    }
}
