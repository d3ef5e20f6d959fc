import CeleryWorker

/// Outages that only the test can end, so that letting time pass would not get their tasks any further.
package protocol TestOutages: AwaitedServers {
    func isUnavailable(_ server: String) -> Bool
}

extension TestOutages {
    package func delay(for server: String) async -> Duration? { isUnavailable(server) ? .seconds(1) : nil }
}
