import Foundation

/// OpenTelemetry's variables that decide whether and how spans are exported
/// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/).
///
/// The variables are meant for the app's own SDK too, so a value that Chard does not support is never an error.
struct TelemetrySwitches {
    private static let grpcPort = 4317

    private let context: SettingsContext

    init(_ context: SettingsContext) { self.context = context }

    /// Whether the variables turn tracing off.
    var isOff: Bool {
        choice("OTEL_SDK_DISABLED", among: ["true", "false"]) == "true" || exporters == ["none"]
            || sampler == "always_off"
    }

    /// Whether only traces that a sampled parent has started are recorded.
    var samplesNoNewTraces: Bool { sampler == "parentbased_always_off" }

    /// Why Chard cannot export as the variables ask. Nil if it can.
    ///
    /// - Parameter endpoint: The collector's URL. Pass nil if it is from queues.yaml, because the protocol variables do
    ///   not apply then.
    func obstacle(endpoint: URL?) -> String? {
        guard exporters.contains("otlp") || exporters.contains("otlp_proto_http") else {
            return "OTEL_TRACES_EXPORTER does not name otlp, which is Chard's only exporter"
        }
        guard let endpoint else { return nil }
        for name in ["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"] {
            guard let chosen = choice(name, among: ["http/protobuf", "http/json", "grpc"]) else { continue }
            return chosen == "http/protobuf" ? nil : "\(name) is \(chosen), and Chard has only http/protobuf"
        }
        // Python's SDK uses gRPC if no protocol is set.
        return endpoint.port == Self.grpcPort ? "port 4317 is for gRPC, and Chard has only http/protobuf" : nil
    }

    private var exporters: [String] { (value("OTEL_TRACES_EXPORTER") ?? "otlp").split(separator: ",").map(\.trimmed) }

    private var sampler: String? { value("OTEL_TRACES_SAMPLER") }

    private func value(_ name: String) -> String? { context.variable(name)?.trimmed.lowercased() }

    /// Reads a variable that has a fixed set of values. Any other value causes a warning, and counts as unset.
    private func choice(_ name: String, among known: [String]) -> String? {
        guard let value = value(name) else { return nil }
        if known.contains(value) { return value }
        context.warning("\(name) is ignored, because it is not one of \(known.joined(separator: ", "))")
        return nil
    }
}
