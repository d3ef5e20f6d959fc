import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

/// Delivers the messages of committed transitions, and then deletes them from the database.
final class ProcessSender: Sendable {
    typealias Item = (id: Int, message: ProcessMessage)
    typealias Refusal = @Sendable (ProcessMessage, _ error: String) async throws -> Void

    private struct State {
        /// Batches in flight.
        var inFlight = 0
        var sent: [Int] = []
        var isSweeping = false
        var isClosed = false
    }

    private let celery: Celery
    /// Deletes without waiting for the disk. After a crash of the server, those messages are sent again.
    private let pool: PostgresPool
    private let state = Mutex(State())
    private let refusal = Mutex<Refusal?>(nil)

    /// Called with a message that can never be sent.
    var refused: Refusal? {
        get { refusal.withLock { $0 } }
        set { refusal.withLock { $0 = newValue } }
    }

    init(_ celery: Celery, _ url: PostgresURL) {
        self.celery = celery
        let settings = ProcessEngine.byKey.merging(["synchronous_commit": "off"]) { $1 }
        pool = PostgresPool(url, options: PostgresPoolOptions(size: 1, settings: settings), logger: celery.logger)
    }

    /// Returns at once.
    ///
    /// - Parameter mayRepeat: Whether they may have been sent before.
    func send(_ items: [Item], mayRepeat: Bool = false) {
        // Each kind has its own connection. Tasks must not wait for a result backend that is down.
        for items in Dictionary(grouping: items, by: \.message.content.route).values {
            state.withLock { $0.inFlight += 1 }
            Task {
                await deliver(items, mayRepeat)
                state.withLock { $0.inFlight -= 1 }
            }
        }
    }

    /// Retries until all are delivered.
    private func deliver(_ items: [Item], _ mayRepeat: Bool) async {
        var (items, mayRepeat) = (items, mayRepeat)
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        while !items.isEmpty {
            let failures = await attempt(items, mayRepeat)
            forget(items.indices.filter { failures[$0] == nil }.map { items[$0].id })
            guard !failures.isEmpty else { return }
            var rest: [Item] = []
            for (place, error) in failures.sorted(by: { $0.key < $1.key }) {
                if error.isFinal, await reportFailure(items[place], error) { continue }
                rest.append(items[place])
            }
            if let error = failures.values.first(where: { !$0.isFinal }) {
                celery.logger.warning(
                    "processes: \(failures.count.counted("message")) could not be sent: \(error); retrying"
                )
            }
            items = rest
            mayRepeat = true
            if state.withLock(\.isClosed) { return }
            if !items.isEmpty { try? await Task.sleep(for: backoff.pause) }
            backoff.grow()
        }
    }

    /// - Parameter items: Of one route.
    /// - Returns: By position, why a message was not delivered.
    private func attempt(_ items: [Item], _ mayRepeat: Bool) async -> [Int: Celery.Undelivered] {
        var signatures: [Signature] = []
        var ends: [(id: String, result: Result<CeleryValue, ExceptionRecord>)] = []
        var revoked: [String] = []
        for (_, message) in items {
            switch message.content {
            case .task(let signature, let call):
                signatures.append(call.map { ProcessMessage.linked(signature, message.process, $0) } ?? signature)
            case .end(let result): ends.append((message.process, result))
            case .revoke(let task): revoked.append(task)
            }
        }
        if !signatures.isEmpty { return await celery.deliver(signatures, mayRepeat: mayRepeat) }
        if !ends.isEmpty { return await store(ends) }
        do {
            try await celery.control.revoke(revoked)
            return [:]
        } catch {
            return Dictionary(uniqueKeysWithValues: items.indices.map { ($0, Celery.Undelivered(reason: error)) })
        }
    }

    private func store(
        _ ends: [(id: String, result: Result<CeleryValue, ExceptionRecord>)]
    ) async -> [Int: Celery.Undelivered] {
        await withTaskGroup(of: (Int, Celery.Undelivered?).self) { [celery] group in
            for (place, end) in ends.enumerated() {
                group.addTask {
                    do { try await celery.storeFinalState(of: end.id, end.result) } catch {
                        return (place, Celery.Undelivered(reason: error))
                    }
                    return (place, nil)
                }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// - Returns: Whether its process has been notified.
    private func reportFailure(_ item: Item, _ error: Celery.Undelivered) async -> Bool {
        celery.logger.error("processes: a message of process \(item.message.process) cannot be sent: \(error)")
        do {
            try await refused?(item.message, error.description)
            forget([item.id])
            return true
        } catch {
            return false
        }
    }

    // MARK: Deleting

    private func forget(_ ids: [Int]) {
        guard !ids.isEmpty else { return }
        let begins = state.withLock { state in
            state.sent += ids
            defer { state.isSweeping = true }
            return !state.isSweeping
        }
        if begins { Task { await sweep() } }
    }

    private func sweep() async {
        while true {
            let ids = state.withLock { state in
                defer { state.sent = [] }
                state.isSweeping = !state.sent.isEmpty
                return state.sent
            }
            guard !ids.isEmpty else { return }
            do {
                _ = try await pool.query(
                    "DELETE FROM chard.process_messages WHERE id = ANY (\(BatchPlan.keys("bigint")))",
                    [ArrayText.of(ids)]
                )
            } catch {
                state.withLock { $0.sent += ids }
                try? await Task.sleep(for: .milliseconds(500))
                if state.withLock(\.isClosed) { return }
            }
        }
    }

    /// Waits up to five seconds for deliveries in progress.
    func close() async {
        for _ in 0..<1000 where state.withLock({ $0.inFlight > 0 || $0.isSweeping }) {
            try? await Task.sleep(for: .milliseconds(5))
        }
        state.withLock { $0.isClosed = true }
        await pool.close()
    }
}

extension ProcessMessage.Content {
    fileprivate enum Route {
        case broker, resultBackend, remoteControl
    }

    fileprivate var route: Route {
        switch self {
        case .task: .broker
        case .end: .resultBackend
        case .revoke: .remoteControl
        }
    }
}

extension Celery.Undelivered {
    fileprivate init(reason: any Error) { self.init(description: "\(reason)", isFinal: ErrorKind(reason) == .final) }
}
