import CeleryWorker
import ChardPython
import ChardRedis
import ChardServices
import Synchronization

/// Stores the states that an app with `rpc://` receives, so that every replica can read them more than once.
final class AppReplies: Sendable {
    private let app: AppProcess
    private let results: RedisResults
    /// The batch that the app may acknowledge.
    private let stored = Mutex(CeleryValue.null)

    init(_ app: AppProcess, into results: RedisResults) { (self.app, self.results) = (app, results) }

    func run(for celery: Celery) async {
        await BackgroundLoop("receiving the results of rpc://", every: .seconds(1), for: celery) { [self] _ in
            let last = stored.withLock { exchange(&$0, with: .null) }
            let reply = try await app.ask("replies", ["stored": last], timeout: .seconds(30))
            for pair in (reply["states"]?.arrayValue ?? []).compactMap(\.arrayValue) {
                guard let id = pair.first?.stringValue, let state = pair.last?.stringValue else { continue }
                _ = try await results.client.evaluate(
                    GatewayScripts.storeAppState,
                    keys: [results.commands.key(of: id)],
                    arguments: [results.commands.protect(Array(state.utf8)), results.commands.expiry ?? 0]
                )
            }
            stored.withLock { $0 = reply["batch"] ?? .null }
            return .zero
        }.run()
    }
}
