/// Stores alerts, silences and undelivered notifications across restarts. Several monitors may share one store.
package protocol AlertStore: Sendable {
    /// Whether this process is the only one that may write.
    var isWriter: Bool { get }

    func alerts() async throws -> (alerts: [Alert], silences: [AlertSilence])
    /// Replaces the alerts and silences, and adds the rest. Returns false if this process is not the writer.
    func store(
        _ alerts: [Alert],
        _ silences: [AlertSilence],
        past: [PastAlert],
        notices: [String: AlertNotice]
    ) async throws -> Bool
    func undelivered(since time: Double, by notifiers: [String]) async throws -> [String: [AlertNotice]]
    func forget(_ notice: AlertNotice, _ notifier: String) async throws
}
