import CeleryProtocol
import ChardIO
import Synchronization

/// What the runners have done, on its way to the thread that owns the connections.
///
/// Everything that piled up crosses in one batch: one Redis write, and acknowledgements that can be joined.
package final class Outbox: Sendable {
    /// A message and the answer that the broker gets for it.
    package struct Item: Sendable {
        package var lane: Int
        package var epoch: Int
        package var tag: UInt64
        package var answer: SettlementPlan.Answer
        /// The digest of the ``Receipt`` that is written with the result.
        package var receipt: UInt64?
        package var cleanup: Cleanup?
        /// Set if the task starts only when this acknowledgement or its record is confirmed. Called once.
        var start: (@Sendable (_ isConfirmed: Bool) -> Void)?
        /// With `start`, the record to write. Without it, the record to delete when the item's result is stored.
        package var record: RunRecord?
        /// Whether the broker has just shown that the delivery's channel is open.
        package var isChannelChecked = false
    }

    package struct Batch: Sendable {
        /// Redis commands, ready for the wire.
        package var commands: [UInt8] = []
        package var replies = 0
        /// Answered once Redis has taken the commands.
        package var items: [Item] = []
        /// Answered at once: nothing of theirs is to be stored.
        package var ready: [Item] = []
        /// Tasks whose results are published once more; see `ResultEchoes`.
        package var echoes: [String] = []
        /// In place of the commands, for a store that is not Redis.
        var documents: [ResultDocument] = []

        var isEmpty: Bool { items.isEmpty && ready.isEmpty }
        var count: Int { items.count + ready.count }
    }

    private struct State {
        var batch = Batch()
        var stamp = DateStamp()
        var scratch: [UInt8] = []
        /// Buffers that came back, to be filled again.
        var spares: [Batch] = []
    }

    private let state = Mutex(State())
    private let results: RedisResultCommands?
    private let keepsDocuments: Bool
    private let waker: Waker
    /// From this size on, the other thread is woken while the runner goes on.
    private static let wakeSize = 256
    /// Whether the other thread is about to look by itself.
    package let isPaced = Atomic<Bool>(false)

    init(results: RedisResultCommands?, keepsDocuments: Bool = false, waker: Waker) {
        self.keepsDocuments = keepsDocuments
        self.results = results
        self.waker = waker
    }

    /// Adds an answer with nothing to store.
    func append(_ item: Item) {
        let count = state.withLock { state in
            state.batch.ready.append(item)
            return state.batch.count
        }
        if count.isMultiple(of: Self.wakeSize) { waker.wake() }
    }

    package func append(_ delivery: Delivery, _ answer: SettlementPlan.Answer) { append(Item(delivery, answer)) }

    /// The same, and lets it be sent at once.
    func answer(_ delivery: Delivery, _ answer: SettlementPlan.Answer) {
        append(delivery, answer)
        flush()
    }

    /// Adds a settled run.
    ///
    /// - Parameters:
    ///   - document: What to store.
    ///   - isFirst: Whether nothing was stored under the id so far, as far as this worker knows.
    ///   - now: Microseconds since 1970, UTC, for the date in the document.
    func append(_ item: Item, document: ResultDocument, isFirst: Bool, now: Int64) {
        guard let results else { return appendUnencoded(item, document) }
        append(item, resultSize: document.result.count) { state in
            document.write(into: &state.scratch, now: now, stamp: &state.stamp)
            state.batch.replies += results.store(
                state.scratch,
                id: document.taskID,
                isFirst: isFirst && document.status == .success,
                runBegan: document.runBegan,
                into: &state.batch.commands
            )
            if document.endsFollower { state.batch.echoes.append(document.taskID) }
        }
    }

    /// Adds a run that has ended as most do: with the first state under its id, and nothing to say but its result.
    func append(_ item: Item, success result: [UInt8], id: String, now: Int64) {
        guard let results else {
            return appendUnencoded(item, ResultDocument(taskID: id, status: .success, result: result))
        }
        append(item, resultSize: result.count) { state in
            ResultDocument.writeSuccess(result, taskID: id, into: &state.scratch, now: now, stamp: &state.stamp)
            state.batch.replies += results.store(state.scratch, id: id, isFirst: true, into: &state.batch.commands)
        }
    }

    private func appendUnencoded(_ item: Item, _ document: @autoclosure () -> ResultDocument) {
        guard keepsDocuments else { return append(item) }
        append(item) { $0.batch.documents.append(document()) }
    }

    /// - Parameter store: Writes a document, and the commands that store it.
    @inline(__always)
    private func append(_ item: Item, resultSize: Int = 0, _ store: (inout State) -> Void) {
        let count = state.withLock { state in
            state.scratch.removeAll(keepingCapacity: true)
            // A large result is copied once, and a very large buffer is not kept for the life of the worker.
            state.scratch.reserveCapacity(resultSize + 1024)
            store(&state)
            if state.scratch.capacity > 8 << 20 { state.scratch = [] }
            state.batch.items.append(item)
            return state.batch.count
        }
        if count.isMultiple(of: Self.wakeSize) { waker.wake() }
    }

    /// Lets the other thread look now, unless it does so in a moment anyway.
    package func flush() {
        if !isPaced.load(ordering: .relaxed) { waker.wake() }
    }

    package var isEmpty: Bool { state.withLock { $0.batch.isEmpty } }

    /// Takes what is there.
    package func take() -> Batch? {
        state.withLock { state in
            guard !state.batch.isEmpty else { return nil }
            let batch = state.batch
            state.batch = state.spares.popLast() ?? Batch()
            return batch
        }
    }

    /// Gives a batch's buffers back.
    package func recycle(_ batch: consuming Batch) {
        guard batch.commands.capacity < 1 << 20 else { return }
        batch.commands.removeAll(keepingCapacity: true)
        batch.items.removeAll(keepingCapacity: true)
        batch.ready.removeAll(keepingCapacity: true)
        batch.echoes.removeAll(keepingCapacity: true)
        batch.replies = 0
        let spare = batch
        state.withLock { state in
            if state.spares.count < 4 { state.spares.append(spare) }
        }
    }
}

extension Outbox.Item {
    init(_ delivery: Delivery, _ answer: SettlementPlan.Answer) {
        // The broker has had its answer when the lease was taken.
        let isAnswered = delivery.hold.map { !$0.isWaiting } ?? delivery.isRecorded
        self.init(
            lane: delivery.lane.index,
            epoch: delivery.epoch,
            tag: delivery.frame.deliveryTag,
            answer: isAnswered ? .none : answer
        )
    }

    /// An item that only deletes a run's record.
    init(endingRecord name: String, of delivery: Delivery) {
        self.init(delivery, .none)
        record = RunRecord(name: name)
    }
}
