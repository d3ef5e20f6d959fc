import CeleryProtocol
import ChardIO
import ChardRedis
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// This worker as the holder of records in a `RunRecordStore`. It names them, renews them, and cleans up after them.
///
/// A record is *live* from before it is written until its run's outcome is stored. A deletion may get lost, so each
/// renewal deletes the records that are not live. A missing record never stops a task.
package final class RunRecords: WorkerComponent {
    /// Marks a record's message whose arguments were left out.
    static let incompleteHeader = "x-chard-incomplete"
    /// Bounds the bodies in one worker's records. More could make a small result backend evict its results.
    private static let maxBodyBytes = 8 << 20

    private struct State {
        /// The bytes that each live record counts against `maxBodyBytes`, by its name.
        var live: [String: Int] = [:]
        var bodyBytes = 0
        var lastSerial = 0
        /// Counts the records that have become live.
        var additions = 0
        /// The value of `additions` when the store last had nothing of this holder.
        var additionsWhenEmpty = 0
    }

    package let context: WorkerContext
    package let holder: RunHolder
    /// Nil without Redis.
    package let store: (any RunRecordStore)?
    /// Whether the broker writes the records together with the acknowledgements. Otherwise they are written first.
    package let isInBroker: Bool
    private let state = Mutex(State())

    init(_ context: WorkerContext, _ broker: ConsumerHandle) {
        let celery = context.celery
        self.context = context
        holder = RunHolder(nodename: context.nodename, lease: context.configuration.worker.leaseDuration)
        isInBroker = celery.broker.capabilities.contains(.leases)
        if let stores = celery.stores {
            store = stores.runRecords
        } else {
            store = RedisRunRecords(celery) { command in
                try await withCheckedThrowingContinuation { reply in
                    broker.submit(.command(command) { reply.resume(with: $0) })
                }
            }
        }
    }

    // MARK: Live records

    /// Whether a run gets a record. Nobody else consumes a broadcast queue, so nobody could report its tasks.
    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        run.known.rules.delivery == .atMostOnce && store != nil && run.delivery.lane.queue.broadcast == nil
    }

    /// Whether a run's receipt is written before it starts, so that a redelivery is skipped from then on.
    func writesReceipt(atStartOf run: TaskRun) -> Bool {
        applies(to: run) && !isInBroker && (TaskID.isUnique(run.message.id) || run.identity.tag != 0)
    }

    /// Makes the record of a run that is about to start, or returns nil if the run gets none.
    func begin(_ run: TaskRun) -> RunRecord? {
        guard applies(to: run) else { return nil }
        let began = Int(clock.wallTime / 1000)
        let size = isInBroker ? 0 : run.delivery.frame.body.count
        let (name, fits) = state.withLock { state in
            state.lastSerial += 1
            state.additions += 1
            let name = RunName(serial: state.lastSerial, began: began, holder: holder.name, queue: run.queueName).text
            let fits = state.bodyBytes + size <= Self.maxBodyBytes
            state.live[name] = fits ? size : 0
            state.bodyBytes += fits ? size : 0
            return (name, fits)
        }
        run.state.withLock { $0.rare.recordName = name }
        guard !isInBroker else { return RunRecord(name: name) }

        return RunRecord(
            name: name,
            message: fits ? run.delivery.stored(encryptedWith: configuration.encryption.keys) : withoutArguments(run),
            receipt: writesReceipt(atStartOf: run) ? run.identity.receipt : nil
        )
    }

    /// A message with which the task's failure can be reported, but which cannot run. Empty if it cannot be encoded.
    private func withoutArguments(_ run: TaskRun) -> [UInt8] {
        guard var draft = try? run.message.retryDraft(eta: nil, args: [], kwargs: [:], ignoreResult: run.ignoresResult)
        else { return [] }
        draft.retries = run.message.retries
        draft.headers[Self.incompleteHeader] = "arguments"
        let now = Timestamp(microsecondsSince1970: clock.wallTime)
        guard let message = try? celery.publication(of: draft, routingKey: run.queueName, now: now) else { return [] }
        return StoredMessage.encode(
            exchange: "",
            routingKey: run.queueName,
            properties: message.properties[...],
            body: message.body[...],
            keys: configuration.encryption.keys
        )
    }

    /// Makes another worker's record live, before it is adopted. Returns false if it is live already.
    func beginAdoption(of name: RunName) -> Bool {
        state.withLock { state in
            state.additions += 1
            return state.live.updateValue(0, forKey: name.text) == nil
        }
    }

    func end(_ name: String) {
        state.withLock { state in state.bodyBytes -= state.live.removeValue(forKey: name) ?? 0 }
    }

    // MARK: Renewing

    /// Makes the next renewal ask the store, which has records of this holder again, as after loading a snapshot.
    func noteLeftovers() { state.withLock { $0.additions += 1 } }

    /// Renews this holder's deadline, and cleans up after the runs that have ended. An idle worker makes no request.
    ///
    /// - Parameter withdraw: Removes the dead letters of runs that were reported as lost, and have ended after all.
    func renew(withdraw: ([RunName]) async throws -> Void) async throws {
        let (additions, isNeeded, wasIdle) = state.withLock { state in
            (state.additions, state.additions != state.additionsWhenEmpty, state.live.isEmpty)
        }
        guard let store, isNeeded else { return }

        let renewal = try await store.renew(holder)
        let (ended, withdrawn) = state.withLock { state in
            let deadLetters = renewal.notices.filter(\.value).keys.sorted()
            return (
                renewal.records.filter { state.live[$0] == nil }, deadLetters.filter { state.live[$0] == nil }
            )
        }
        try await store.delete(records: ended, notices: [], of: holder)
        if !withdrawn.isEmpty {
            try await withdraw(withdrawn.compactMap(RunName.init))
            try await store.delete(records: [], notices: withdrawn, of: holder)
        }
        guard wasIdle, renewal.records.isEmpty, renewal.notices.count == withdrawn.count else { return }
        state.withLock { $0.additionsWhenEmpty = additions }
    }
}
