import ChardAlerts
import ChardMonitorModel

/// Sends a test to everybody who is told of alerts.
struct TestAlerts: Action {
    static let name = "alert-test"

    init(_ form: ActionForm) throws(PageError) {}

    var subject: String { "notifiers" }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let notifiers = monitor.alerts.test(now: monitor.now)
        guard !notifiers.isEmpty else {
            throw PageError.badRequest(
                "no notifications are configured: set webhook, slack or email under monitor.alerts"
            )
        }
        return "sending a test notification by \(notifiers.map(\.name).joined(separator: ", ")); see the result below"
    }
}
