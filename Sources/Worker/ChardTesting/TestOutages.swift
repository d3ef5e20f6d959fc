import CeleryWorker

/// Outages that only the test can end. A ``TestWorker`` does not run the tasks that wait for them, because letting time
/// pass would not help.
package protocol TestOutages: AwaitedServers {
    /// Whether the test keeps this server unavailable.
    func isUnavailable(_ server: String) -> Bool
}

extension TestOutages {
    package func delay(for server: String) async -> Duration? { isUnavailable(server) ? .seconds(1) : nil }
}
