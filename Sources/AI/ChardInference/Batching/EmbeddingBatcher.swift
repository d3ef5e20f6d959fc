import ChardHTTP
import Synchronization

/// Sends texts that arrive together to a model together; each gets its own vector, or its own error.
///
/// One for each model. A text whose asker is cancelled before it is sent is not sent. A batch that gets a server's turn
/// takes along those that still wait for one, as far as they fit.
final class EmbeddingBatcher: Sendable {
    struct Vector: Sendable {
        var values: [Float]
        var instance: String
    }

    /// Returns the texts of a call that has its turn, and the same ones from then on. It throws if none is left.
    typealias Texts = @Sendable () throws -> [String]
    /// Embeds texts in one call; the vectors come in their order.
    typealias Call = @Sendable (Texts) async throws -> [Vector]

    private struct Entry: Sendable {
        var number: Int
        var text: String
        let caller = ServerCalls.caller
    }

    private struct Batch {
        let number: Int
        var entries: [Entry]
        /// Whether its entries are final.
        var isClosed: Bool
        let task: Task<Void, Never>
    }

    private struct State {
        var queue: BatchQueue<Entry>
        /// The batches that wait for a turn or for their vectors, the oldest first.
        var batches: [Batch] = []
        var waiting: [Int: CheckedContinuation<Vector, any Error>] = [:]
    }

    private let settings: BatchSettings
    private let call: Call
    private let state: Mutex<State>
    private let lastNumber = Atomic(0)
    private let callsInProgress = Atomic(0)

    init(_ settings: BatchSettings, call: @escaping Call) {
        self.settings = settings
        self.call = call
        state = Mutex(State(queue: BatchQueue(maxItems: settings.maxTexts)))
    }

    func vector(of text: String) async throws -> Vector {
        let number = lastNumber.wrappingAdd(1, ordering: .relaxed).newValue
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                add(Entry(number: number, text: text), continuation)
                // A cancellation from before that found nothing to end.
                if Task.isCancelled { end(number, .failure(CancellationError())) }
            }
        } onCancel: {
            end(number, .failure(CancellationError()))
        }
    }

    private func add(_ entry: Entry, _ continuation: CheckedContinuation<Vector, any Error>) {
        let step = state.withLock { state in
            state.waiting[entry.number] = continuation
            return state.queue.add(entry)
        }
        switch step {
        case .wait: break
        case .send(let entries): send(entries)
        case .startTimer(let round):
            let isIdle = callsInProgress.load(ordering: .relaxed) == 0
            Task {
                try? await Task.sleep(for: isIdle ? min(settings.idleDelay, settings.maxDelay) : settings.maxDelay)
                send(state.withLock { $0.queue.timeIsUp(round) })
            }
        }
    }

    /// Starts a batch with the entries that are still wanted. Returns nil if there are none.
    @discardableResult
    private func send(_ entries: [Entry], isClosed: Bool = false) -> Task<Void, Never>? {
        let number = lastNumber.wrappingAdd(1, ordering: .relaxed).newValue
        return state.withLock { state in
            let wanted = entries.filter { state.waiting[$0.number] != nil }
            guard !wanted.isEmpty else { return nil }
            let task = Task { await perform(batch: number, for: wanted) }
            state.batches.append(Batch(number: number, entries: wanted, isClosed: isClosed, task: task))
            return task
        }
    }

    private func perform(batch number: Int, for firstEntries: [Entry]) async {
        do {
            let vectors = try await shared(by: firstEntries) { try await counted { try self.close(batch: number) } }
            for (entry, vector) in zip(remove(batch: number), vectors) { end(entry.number, .success(vector)) }
        } catch {
            let entries = remove(batch: number)
            guard (error as? InferenceError)?.isRefusal == true, entries.count > 1 else {
                for entry in entries { end(entry.number, .failure(error)) }
                return
            }
            // One of them is wrong, and its error is nobody else's.
            for entry in entries { await send([entry], isClosed: true)?.value }
        }
    }

    /// Fills a batch from the open ones, ends their waits for a turn, and returns its texts.
    private func close(batch number: Int) throws -> [String] {
        var merged: [Batch] = []
        let entries = state.withLock { state -> [Entry] in
            guard let index = state.batches.firstIndex(where: { $0.number == number }) else { return [] }
            guard !state.batches[index].isClosed else { return state.batches[index].entries }
            var own = state.batches.remove(at: index)
            state.batches.removeAll { other in
                guard !other.isClosed, own.entries.count + other.entries.count <= settings.maxTexts else {
                    return false
                }
                own.entries += other.entries
                merged.append(other)
                return true
            }
            own.entries.removeAll { state.waiting[$0.number] == nil }
            own.isClosed = true
            state.batches.append(own)
            return own.entries
        }
        for batch in merged { batch.task.cancel() }
        guard !entries.isEmpty else { throw CancellationError() }
        return entries.map(\.text)
    }

    /// Returns a batch's entries, or none if another batch has taken them.
    private func remove(batch number: Int) -> [Entry] {
        state.withLock { state in
            state.batches.firstIndex { $0.number == number }.map { state.batches.remove(at: $0).entries } ?? []
        }
    }

    /// Makes a call with the turn of the task that would get one first, and lets the other tasks wait with it.
    private func shared(by entries: [Entry], _ call: () async throws -> [Vector]) async throws -> [Vector] {
        var seen: Set<ObjectIdentifier> = []
        let callers = entries.compactMap(\.caller).filter { seen.insert(ObjectIdentifier($0)).inserted }
        guard let leader = callers.max(by: { $0.precedence < $1.precedence }) else { return try await call() }
        let unfollows = callers.map { $0.follow(leader) }
        defer { for unfollow in unfollows { unfollow() } }
        return try await ServerCalls.$caller.withValue(leader) { try await call() }
    }

    private func counted(_ texts: Texts) async throws -> [Vector] {
        callsInProgress.add(1, ordering: .relaxed)
        defer { callsInProgress.subtract(1, ordering: .relaxed) }
        return try await call(texts)
    }

    private func end(_ number: Int, _ result: Result<Vector, any Error>) {
        state.withLock { $0.waiting.removeValue(forKey: number) }?.resume(with: result)
    }
}
