import ChardIO
import Foundation

/// What is told of this process to whoever watches traces (`telemetry:` in queues.yaml).
public struct TelemetrySettings: Sendable {
    /// The whole URL to which spans are posted; nil: nothing is traced.
    public var tracesURL: String?
    /// Headers of each request; their values are secrets.
    public var headers: [(name: String, value: String)] = []
    /// How long one request may take.
    public var timeout: Duration = .seconds(10)
    /// The name under which traces show this process.
    public var service = "chard"
    /// The share of traces beginning here that is recorded, 0 to 1.
    public var sample = 1.0
    package var client = HTTPClientSettings()

    public init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Telemetry.self
        let otlp = reader.section(keys.otlp, known: ConfigKeys.OTLP.all)
        tracesURL =
            Self.url(ConfigKeys.OTLP.tracesURL, otlp)
            ?? Self.url(ConfigKeys.OTLP.url, otlp).map { base in
                (base.hasSuffix("/") ? String(base.dropLast()) : base) + "/v1/traces"
            }
        timeout = otlp.duration(ConfigKeys.OTLP.timeout, in: .milliseconds(100) ... .seconds(600)) ?? timeout
        headers = Self.headers(otlp)
        service = reader.text(keys.service)?.text ?? service
        let switches = TelemetrySwitches(reader.context)
        sample = Self.share(reader) ?? sample
        if switches.samplesNoNewTraces { sample = 0 }
        let urlKey = otlp.has(ConfigKeys.OTLP.tracesURL) ? ConfigKeys.OTLP.tracesURL : ConfigKeys.OTLP.url
        let endpoint = otlp.text(urlKey)
        let isWanted = endpoint != nil && !switches.isOff
        let fromVariable = endpoint.flatMap { $0.isFromFile ? nil : URL(string: $0.text) }
        let obstacle = isWanted ? switches.obstacle(endpoint: fromVariable) : nil
        if !isWanted || obstacle != nil { tracesURL = nil }
        client = otlp.httpClient(urlKey, url: tracesURL)
        // These variables belong to the app too, so they must not stop its worker.
        let problem = reader.context.takeProblems(ofVariables: "OTEL_").first
        if isWanted, let reason = obstacle ?? problem?.description {
            tracesURL = nil
            reader.context.warning("Chard exports no spans of its own: \(reason)")
        }
    }

    private static func url(_ key: ConfigKey, _ reader: SettingsReader) -> String? {
        guard let value = reader.text(key) else { return nil }
        guard let url = URL(string: value.text), ["http", "https"].contains(url.scheme?.lowercased()),
            url.host()?.isEmpty == false, url.query() == nil
        else {
            reader.problem("must be a URL such as http://jaeger:4318", key, at: value)
            return nil
        }
        if url.port == 4317, value.isFromFile {
            reader.context.warning(
                "\(value.source): port 4317 is for OTLP over gRPC; Chard uses HTTP, usually on port 4318"
            )
        }
        return value.text
    }

    private static func headers(_ reader: SettingsReader) -> [(name: String, value: String)] {
        let key = ConfigKeys.OTLP.headers
        return (reader.values(key) ?? []).compactMap { value in
            let pair = value.text.split(separator: "=", maxSplits: 1).map(\.trimmed)
            guard pair.count == 2, let text = pair[1].removingPercentEncoding,
                !pair[0].isEmpty, pair[0].utf8.allSatisfy({ 0x21 <= $0 && $0 < 0x7F && $0 != 0x3A }),
                text.utf8.allSatisfy({ 0x20 <= $0 && $0 != 0x7F })
            else {
                // Its value may be a secret.
                reader.problem("must be a list of name=value", key, at: value)
                return nil
            }
            return (pair[0], text)
        }
    }

    private static func share(_ reader: SettingsReader) -> Double? {
        let key = ConfigKeys.Telemetry.sample
        reader.accept(key, .number(0...1))
        guard let value = reader.value(key) else { return nil }
        if let share = Double(plainNumber: value.text), (0...1).contains(share) { return share }
        // Other samplers, which Chard has not, take other arguments from the same variable.
        if value.isFromFile {
            reader.problem("must be a number from 0 to 1, not \(value.quoted)", key, at: value)
        } else {
            reader.context.warning("\(value.source) is ignored, because it is not a number from 0 to 1")
        }
        return nil
    }
}
