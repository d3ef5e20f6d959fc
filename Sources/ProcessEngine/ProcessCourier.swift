import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

/// Sends what transitions have caused, and then forgets it. It stays in the database until the broker has it.
final class ProcessCourier: Sendable {
    typealias Item = (id: Int, message: ProcessMessage)

    private struct State {
        /// Batches on their way.
        var flying = 0
        var sent: [Int] = []
        var isSweeping = false
        var isClosed = false
    }

    private let celery: Celery
    /// What was sent is forgotten without waiting for the disk: after a crash of the server it would be sent again.
    private let pool: PostgresPool
    private let state = Mutex(State())
    private let refusal = Mutex<(@Sendable (_ process: String, _ call: Int, _ error: String) async throws -> Void)?>(
        nil
    )

    /// Is told of tasks that can never be sent.
    var refused: (@Sendable (_ process: String, _ call: Int, _ error: String) async throws -> Void)? {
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
        guard !items.isEmpty else { return }
        state.withLock { $0.flying += 1 }
        Task {
            await deliver(items, mayRepeat)
            state.withLock { $0.flying -= 1 }
        }
    }

    /// Goes on until the broker has all; while it is away, they are safe where they are.
    private func deliver(_ items: [Item], _ mayRepeat: Bool) async {
        var (items, mayRepeat) = (items, mayRepeat)
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        while !items.isEmpty {
            let failures = await attempt(items, mayRepeat)
            forget(items.indices.filter { failures[$0] == nil }.map { items[$0].id })
            guard !failures.isEmpty else { return }
            var rest: [Item] = []
            for (place, error) in failures.sorted(by: { $0.key < $1.key }) {
                if error.isFinal, await giveUp(items[place], error) { continue }
                rest.append(items[place])
            }
            if let error = failures.values.first(where: { !$0.isFinal }) {
                celery.logger.warning("processes: \(failures.count) messages can't be sent yet: \(error)")
            }
            (items, mayRepeat) = (rest, true)
            if state.withLock(\.isClosed) { return }
            if !items.isEmpty { try? await Task.sleep(for: backoff.pause) }
            backoff.grow()
        }
    }

    private func attempt(_ items: [Item], _ mayRepeat: Bool) async -> [Int: Celery.Undelivered] {
        var signatures: [(place: Int, signature: Signature)] = []
        var failures: [Int: Celery.Undelivered] = [:]
        for (place, item) in items.enumerated() {
            switch item.message.content {
            case .task(let signature, let call):
                signatures.append(
                    (place, call.map { ProcessMessage.linked(signature, item.message.process, $0) } ?? signature)
                )
            case .end(let result):
                do { try await celery.storeEnd(of: item.message.process, result) } catch {
                    failures[place] = Celery.Undelivered(description: "\(error)", isFinal: false)
                }
            }
        }
        guard !signatures.isEmpty else { return failures }
        for (place, error) in await celery.deliver(signatures.map(\.signature), mayRepeat: mayRepeat) {
            failures[signatures[place].place] = error
        }
        return failures
    }

    /// - Returns: Whether its process knows that it will never be sent.
    private func giveUp(_ item: Item, _ error: Celery.Undelivered) async -> Bool {
        celery.logger.error("processes: a message of \(item.message.process) can't be sent: \(error)")
        do {
            if case .task(_, let call?) = item.message.content {
                try await refused?(item.message.process, call, "it can't be sent: \(error)")
            }
            forget([item.id])
            return true
        } catch {
            return false
        }
    }

    // MARK: Forgetting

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
                    "DELETE FROM chard.process_messages WHERE id = ANY ($1::bigint[])",
                    [ArrayText.of(ids)]
                )
            } catch {
                state.withLock { $0.sent += ids }
                try? await Task.sleep(for: .milliseconds(500))
                if state.withLock(\.isClosed) { return }
            }
        }
    }

    /// Waits some seconds for what is on its way.
    func close() async {
        for _ in 0..<1000 where state.withLock({ $0.flying > 0 || $0.isSweeping }) {
            try? await Task.sleep(for: .milliseconds(5))
        }
        state.withLock { $0.isClosed = true }
        await pool.close()
    }
}
