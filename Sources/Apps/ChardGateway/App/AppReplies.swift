import CeleryWorker
import ChardPython
import ChardRedis
import ChardServices
import Synchronization

/// Stores the states that an app with `rpc://` receives, so that every replica can read them more than once.
final class AppReplies: Sendable {
    /// Two replicas may store the states of one task in either order. Arguments: the state, and its seconds or 0.
    private static let store = RedisScript(
        """
        local function isFinal(text)
          local state = string.match(text, '^{"status": "(%u+)"')
          return state == 'SUCCESS' or state == 'FAILURE' or state == 'REVOKED'
        end
        if not isFinal(ARGV[1]) and isFinal(redis.call('GETRANGE', KEYS[1], 0, 31)) then return 0 end
        redis.call('SET', KEYS[1], ARGV[1])
        if ARGV[2] ~= '0' then redis.call('EXPIRE', KEYS[1], ARGV[2]) end
        return redis.call('PUBLISH', KEYS[1], ARGV[1])
        """
    )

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
                    Self.store,
                    keys: [results.commands.key(of: id)],
                    arguments: [results.commands.protect(Array(state.utf8)), results.commands.expiry ?? 0]
                )
            }
            stored.withLock { $0 = reply["batch"] ?? .null }
            return .zero
        }.run()
    }
}
