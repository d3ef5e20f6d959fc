import CeleryWorker

/// A part of the gateway that may have background work, health checks or metrics.
protocol GatewayPart: Sendable {
    /// Does the part's background work until it is cancelled, which happens after the last response.
    func run(in gateway: Gateway) async
    /// The part's health checks. It must return within two seconds.
    func checks() async -> [ProcessHealth.Check]
    func metrics() -> [HealthMetric]
    /// Closes the part's connections when the replica exits.
    func close()
}

extension GatewayPart {
    func run(in gateway: Gateway) async {}
    func checks() async -> [ProcessHealth.Check] { [] }
    func metrics() -> [HealthMetric] { [] }
    func close() {}
}
