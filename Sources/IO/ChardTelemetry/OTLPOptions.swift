import ChardIO

/// Where traces go, and whose they are.
public struct OTLPOptions: Sendable {
    /// The whole URL to which spans are posted, e.g. `http://jaeger:4318/v1/traces`.
    public var url: String
    /// Headers of each request; their values are secrets.
    public var headers: [(name: String, value: String)] = []
    /// How long one request may take.
    public var timeout = Duration.seconds(10)
    /// What is said of this process: `service.name`, `host.name`, …
    public var resource: [String: String] = [:]
    /// The share of traces that is recorded, 0 to 1, of those that begin here; others are recorded when their parent is.
    public var sample = 1.0
    package var client = HTTPClientSettings()

    public init(url: String) { self.url = url }
}
