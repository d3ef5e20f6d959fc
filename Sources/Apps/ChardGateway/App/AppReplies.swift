import CeleryWorker
import ChardPython
import ChardRedis
import ChardServices
import Synchronization

/// Stores the states that an app with `rpc://` receives, so that every replica can read them more than once.
final class AppReplies: Sendable {
    private let app: AppProcess
    private let results: RedisResults
    /// The batch that has been stored completely, which the app may acknowledge with the next call.
    private let stored = Mutex(CeleryValue.null)

    init(_ app: AppProcess, into results: RedisResults) {
        self.app = app
        self.results = results
    }

    func run(for celery: Celery) async {
        await BackgroundLoop("receiving the results of rpc://", every: .seconds(1), for: celery) { [self] _ in
            let acknowledged = stored.withLock { exchange(&$0, with: .null) }
            let reply = try await app.ask("replies", ["stored": acknowledged], timeout: .seconds(30))
            for pair in (reply["states"]?.arrayValue ?? []).compactMap(\.arrayValue) {
                guard let id = pair.first?.stringValue, let state = pair.last?.stringValue else { continue }
                try await store(state, of: id)
            }
            stored.withLock { $0 = reply["batch"] ?? .null }
            return .zero
        }.run()
    }

    private func store(_ state: String, of id: String) async throws {
        _ = try await results.client.evaluate(
            GatewayScripts.storeAppState,
            keys: [results.commands.key(of: id)],
            arguments: [results.commands.protect(Array(state.utf8)), results.commands.expiry ?? 0]
        )
    }
}
