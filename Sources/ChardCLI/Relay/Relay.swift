import CeleryWorker
import ChardAMQP
import ChardIO
import ChardPostgres
import Logging
import Synchronization

/// Publishes what transactions have put into the outbox of a PostgreSQL database, in order and at least once.
///
/// A row is deleted when the broker has confirmed its task. Of several relays one works, by a lock that ends with its
/// connection. What may have been sent before, after a crash or an error, says so in a header, and Chard's workers look for the
/// duplicate.
final class Relay: HealthSource {
    private struct Condition {
        var problem: String? = "not connected yet"
        var isLeading = false
        var isStopping = false
        /// Of the oldest task that was found last; seconds.
        var age = 0.0
        var sent = 0
        var refused = 0
    }

    /// Tasks on their way.
    private struct Batch {
        let tasks: [OutboxTask]
        let outgoing: OutgoingTasks
        let confirms: AMQPConfirms
    }

    /// Of `pg_advisory_lock`: the first letters of "chard outbox".
    private static let lock = 0x63_68_6f_75
    /// Tasks that are published together.
    private static let most = 500

    let kind = "relay"
    let name: String
    let tags: [String] = []
    private let celery: Celery
    private let pool: PostgresPool
    private let interval: Duration
    private let logger: Logger
    private let condition = Mutex(Condition())

    init(_ celery: Celery, _ url: PostgresURL, interval: Duration) {
        self.celery = celery
        self.interval = interval
        logger = celery.logger
        pool = PostgresPool(url, options: PostgresPoolOptions(size: 1), logger: celery.logger)
        name = "relay-\(celery.processID)@\(Hostname.full)"
    }

    /// Goes on until its task is cancelled; what is being published then is ended in order.
    func run() async {
        logger.info("relay: Starting for \(pool.url.endpoint)")
        while !Task.isCancelled {
            do {
                try await pool.withConnection { connection in try await self.work(connection) }
            } catch {
                // Whoever is told to end is interrupted where it waits.
                if !Task.isCancelled { problem = "\(error)" }
            }
            condition.withLock { $0.isLeading = false }
            try? await Task.sleep(for: .milliseconds(500))
        }
        condition.withLock { $0.isStopping = true }
        await pool.close()
        logger.info("relay: Shutting down...")
    }

    /// What keeps it from working; told once.
    private var problem: String? {
        get { condition.withLock { $0.problem } }
        set {
            let isNew = condition.withLock { condition in
                defer { condition.problem = newValue }
                return condition.problem != newValue
            }
            if isNew, let newValue { logger.error("relay: \(newValue)") }
        }
    }

    private func work(_ connection: PostgresConnection) async throws {
        /// Queues that are there.
        var known: Set<String> = []
        while try await !connection.query("SELECT pg_try_advisory_lock($1)", [.int(Self.lock)])[0].bool(0) {
            problem = nil
            try await Task.sleep(for: .milliseconds(500))
        }
        logger.info("relay: Leading")
        condition.withLock { $0.isLeading = true }
        // Whoever led before may have died before it deleted what it had sent.
        var doubtful = try await Self.time(connection)
        var tasks: [OutboxTask] = []
        /// Those before them, on their way to the broker.
        var flying: Batch?
        for turn in 1... {
            if tasks.isEmpty || Task.isCancelled {
                let sent = try await sent(of: flying, connection)
                if sent.count < flying?.tasks.count ?? 0 { doubtful = try await Self.time(connection) }
                flying = nil
                tasks = try await read(try await Self.next(connection, after: sent), doubtful, connection)
                if Task.isCancelled { return }
                guard !tasks.isEmpty else {
                    problem = nil
                    try await Task.sleep(for: interval)
                    continue
                }
            }
            let (before, last) = (flying, tasks.last?.id ?? 0)
            // While the broker takes these, it confirms those before, which the database deletes as it gives the next.
            flying = try await begin(tasks, after: before, in: &known, connection)
            let sent = try await sent(of: before, connection)
            let following = try await Self.next(connection, after: sent, beyond: last)
            let isWhole = sent.count == before?.tasks.count ?? 0
            if !isWhole { doubtful = try await Self.time(connection) }
            // A transaction that took long has lower numbers than those that were committed before it.
            tasks = !isWhole || turn.isMultiple(of: 20) ? [] : try await read(following, doubtful, connection)
        }
    }

    /// Of the database's clock, by which the age of its rows goes; microseconds since 1970.
    private static func time(_ connection: PostgresConnection) async throws -> Int {
        try await connection.query("SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint")[0].int(0)
    }

    /// - Parameter doubtful: What was there then may have been sent.
    /// - Returns: What can be sent; what can't be read is set aside.
    private func read(
        _ rows: PostgresRows,
        _ doubtful: Int,
        _ connection: PostgresConnection
    ) async throws -> [OutboxTask] {
        var tasks: [OutboxTask] = []
        for row in rows {
            do {
                tasks.append(try OutboxTask(row, doubtful: doubtful))
            } catch {
                try await setAside(try row.int(0), "\(try row.text(2))[\(try row.text(1))]", "\(error)", connection)
            }
        }
        condition.withLock { condition in
            condition.age = tasks.first.map { Double(WallClock.microseconds - Int64($0.created)) / 1e6 } ?? 0
        }
        return tasks
    }

    /// Deletes what was sent, whatever has happened meanwhile, and looks for more.
    private static func next(
        _ connection: PostgresConnection,
        after sent: [OutboxTask],
        beyond id: Int = 0
    ) async throws -> PostgresRows {
        let ids = "{\(sent.map { "\($0.id)" }.joined(separator: ","))}"
        let delete = PostgresStatement("DELETE FROM chard.outbox WHERE id = ANY ($1::bigint[])", [.text(ids)])
        let select = PostgresStatement(OutboxTask.select, [.int(id), .int(most)])
        return try await Task {
            try await connection.pipeline(sent.isEmpty ? [select] : [delete, select])[sent.isEmpty ? 0 : 1]
        }.value
    }

    /// Begins to publish; what can't be a message is set aside.
    private func begin(
        _ tasks: [OutboxTask],
        after before: Batch?,
        in known: inout Set<String>,
        _ connection: PostgresConnection
    ) async throws -> Batch {
        var tasks = tasks
        let outgoing: OutgoingTasks
        do {
            outgoing = try celery.outgoing(tasks.map(\.call))
        } catch {
            var sound: [OutboxTask] = []
            for task in tasks {
                do {
                    _ = try celery.outgoing([task.call])
                    sound.append(task)
                } catch {
                    try await setAside(task.id, task.label, "\(error)", connection)
                }
            }
            tasks = sound
            outgoing = try celery.outgoing(tasks.map(\.call))
        }
        for queue in Set(outgoing.queues).subtracting(known) {
            // Otherwise the first tasks of a new queue would come back, and later ones overtake them.
            _ = await before?.confirms.failures
            do { try await celery.declare(queue) } catch { logger.debug("relay: \(error)") }
            known.insert(queue)
        }
        return Batch(tasks: tasks, outgoing: outgoing, confirms: celery.begin(outgoing))
    }

    /// - Returns: Those that the broker has. What it will never take is set aside, and the others wait.
    private func sent(of batch: Batch?, _ connection: PostgresConnection) async throws -> [OutboxTask] {
        guard let batch else { return [] }
        let failures = await celery.failures(of: batch.outgoing, batch.confirms)
        condition.withLock { $0.sent += batch.tasks.count - failures.count }
        guard !failures.isEmpty else { return batch.tasks }
        var declared: Set<String> = []
        for (place, error) in failures.sorted(by: { $0.key < $1.key }) {
            var error = error
            let queue = batch.outgoing.queues[place]
            if error.code == .unroutable {
                // Somebody has deleted the queue.
                if declared.contains(queue) { continue }
                do {
                    try await celery.declare(queue)
                    declared.insert(queue)
                    continue
                } catch let other {
                    error = other
                }
            }
            if error.isRefusal {
                try await setAside(batch.tasks[place].id, batch.tasks[place].label, "\(error)", connection)
            } else {
                problem = "\(error)"
            }
        }
        // A queue that is full refuses at once, again and again.
        if declared.isEmpty { try? await Task.sleep(for: .milliseconds(200)) }
        return batch.tasks.enumerated().filter { failures[$0.offset] == nil }.map(\.element)
    }

    private func setAside(_ id: Int, _ label: String, _ reason: String, _ connection: PostgresConnection) async throws {
        logger.error("relay: \(label) cannot be published and was moved to chard.outbox_refused: \(reason)")
        condition.withLock { $0.refused += 1 }
        _ = try await Task {
            try await connection.query(
                """
                WITH gone AS (DELETE FROM chard.outbox WHERE id = $1 RETURNING *)
                INSERT INTO chard.outbox_refused SELECT *, $2 FROM gone
                """,
                [.int(id), .text(reason)]
            )
        }.value
    }

    // MARK: Health

    func health() -> ProcessHealth {
        let condition = condition.withLock { $0 }
        return ProcessHealth(
            checks: [.init("outbox", condition.problem.map { .failing($0) } ?? .fine)],
            isStopping: condition.isStopping
        )
    }

    func metrics() -> [HealthMetric] {
        let condition = condition.withLock { $0 }
        return [
            HealthMetric("chard_relay_leading", "1 if this relay is the leader", condition.isLeading ? 1 : 0),
            HealthMetric("chard_relay_age_seconds", "Age of the oldest task in the outbox", condition.age),
            HealthMetric(
                "chard_relay_sent_total",
                isCounter: true,
                "Tasks published by this relay",
                Double(condition.sent)
            ),
            HealthMetric(
                "chard_relay_refused_total",
                isCounter: true,
                "Tasks that the broker permanently rejected, moved to chard.outbox_refused",
                Double(condition.refused)
            ),
        ]
    }
}
