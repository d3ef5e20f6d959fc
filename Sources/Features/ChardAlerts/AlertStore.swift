/// Stores alerts, silences and undelivered notifications across restarts. Several monitors may share one store.
package protocol AlertStore: Sendable {
    /// Whether this process is the only one that may write.
    var isWriter: Bool { get }

    /// Loads the current alerts and silences.
    func alerts() async throws -> (alerts: [Alert], silences: [AlertSilence])

    /// Replaces the alerts and silences, and appends the past alerts and the notices to deliver.
    ///
    /// - Returns: False if this process is not the writer.
    func store(
        _ alerts: [Alert],
        _ silences: [AlertSilence],
        past: [PastAlert],
        notices: [String: AlertNotice]
    ) async throws -> Bool

    /// The notices that these notifiers have not delivered yet, by notifier.
    func undelivered(since time: Double, by notifiers: [String]) async throws -> [String: [AlertNotice]]

    /// Removes a notice from those that the notifier still has to deliver.
    func forget(_ notice: AlertNotice, _ notifier: String) async throws
}
