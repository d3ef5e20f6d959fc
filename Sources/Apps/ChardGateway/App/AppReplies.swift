import CeleryWorker
import ChardPython
import ChardRedis
import ChardServices
import Synchronization

/// Stores the states that an app with `rpc://` receives, so that every replica can read them more than once.
final class AppReplies: Sendable {
    /// The app's reply to `replies`.
    private struct Batch {
        /// Identifies the batch to the app. The gateway only passes it back.
        let id: CeleryValue
        let states: [ReceivedState]

        init(_ reply: CeleryValue) {
            id = reply["batch"] ?? .null
            states = (reply["states"]?.arrayValue ?? []).compactMap(ReceivedState.init)
        }
    }

    /// A state that the app has received from a worker.
    private struct ReceivedState {
        let taskID: String
        let json: String

        /// Reads a pair of the task's ID and its state as JSON text.
        init?(_ value: CeleryValue) {
            guard let pair = value.arrayValue, pair.count == 2 else { return nil }
            guard let taskID = pair[0].stringValue, let json = pair[1].stringValue else { return nil }
            self.taskID = taskID
            self.json = json
        }
    }

    private static let replyTimeout = Duration.seconds(30)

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
            try await storeNextBatch()
            // The app's call waits for states, so the next round starts at once.
            return .zero
        }.run()
    }

    /// Acknowledges the previous batch if it was stored completely, and stores the next one.
    private func storeNextBatch() async throws {
        let acknowledged = stored.withLock { exchange(&$0, with: .null) }
        let batch = Batch(try await app.ask("replies", ["stored": acknowledged], timeout: Self.replyTimeout))
        for state in batch.states { try await store(state) }
        stored.withLock { $0 = batch.id }
    }

    private func store(_ state: ReceivedState) async throws {
        _ = try await results.client.evaluate(
            GatewayScripts.storeAppState,
            keys: [results.commands.key(of: state.taskID)],
            arguments: [results.commands.protect(Array(state.json.utf8)), results.commands.expiry ?? 0],
            whenFull: .useReserve
        )
    }
}
