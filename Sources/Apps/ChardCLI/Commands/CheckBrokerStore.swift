import CeleryWorker
import ChardAdmin

/// Reports for `chard check` whether Chard can keep its own state in the app's Redis broker.
enum CheckBrokerStore {
    private static let subject = "store"

    static func findings(_ celery: Celery) async -> [SettingsCheck.Finding] {
        guard celery.configuration.isStoreInBroker else { return [] }
        do {
            try await StoreCheck(celery).checkPermissions()
        } catch {
            return [.init(.problem, subject, "\(error)")]
        }

        let missing = await celery.missingStorePermissions()
        guard missing.isEmpty else {
            let text =
                "pauses are unavailable and revocations stay in memory, because the broker's user may not run "
                + "\(missing.joined(separator: ", ")); grant the permissions in docs/security/permissions.md"
            return [.init(.note, subject, text)]
        }
        let prefix = celery.configuration.store.keyPrefix
        return [.init(.note, subject, "limits, pauses and revocations are in the broker, under \(prefix)")]
    }
}
