import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardIO
import ChardPostgres
import Logging
import OrderedCollections
import Synchronization

/// Drives processes: carries out what is wanted of them and sends what follows.
///
/// Any number of engines may work on one database, in workers, in commands, in the monitor; none leads. What is wanted together
/// goes through one transaction: a batch is what has piled up while the ones before it were carried out.
package final class ProcessEngine: Sendable {
    /// Requests in one transaction.
    private static let most = 500
    /// Transactions beside each other.
    private static let lanes = 2

    private struct Line {
        var waiting: [ProcessRequest] = []
        var batches = 0
    }

    package let celery: Celery
    /// For transitions: their statements find rows by their keys, however small the tables were when they were planned.
    let pool: PostgresPool
    /// For pages, which want other plans, and must not hold up transitions.
    let readers: PostgresPool
    let driver: ProcessDriver
    let definitions = DefinitionStore()
    let artifacts: ArtifactStore
    let settings: ProcessSettings
    let courier: ProcessCourier
    private let line = Mutex(Line())
    private let isTroubled = Atomic(false)
    let isPrepared = Atomic(false)
    private let keeping = Mutex<Task<Void, Never>?>(nil)

    /// A plan that scans a table after all counts as the costliest there is, and `jit` would compile it: for 200 ms.
    static let byKey = ["enable_seqscan": "off", "jit": "off"]

    /// Nothing is connected before the first call.
    package init(_ celery: Celery, _ url: PostgresURL) {
        self.celery = celery
        self.settings = celery.configuration.section(ProcessSettings.self)
        let settings = Self.byKey.merging(["enable_hashjoin": "off", "enable_mergejoin": "off"]) { $1 }
        let options = PostgresPoolOptions(size: Self.lanes + 2, settings: settings)
        pool = PostgresPool(url, options: options, logger: celery.logger)
        readers = PostgresPool(url, options: PostgresPoolOptions(size: 2), logger: celery.logger)
        artifacts = ArtifactStore(above: self.settings.artifactsAbove)
        driver = ProcessDriver(pool, name: "\(celery.processID)@\(Hostname.full)", celery: celery)
        courier = ProcessCourier(celery, url)
        courier.refused = { [weak self] process, call, error in
            try await self?.submit(process, .command(.failed(call: call, error)), isPatient: true)
        }
    }

    /// Sends what is still to be sent, for some seconds at most, and closes the connections to the database.
    package func close() async {
        let keeping = keeping.withLock(\.self)
        keeping?.cancel()
        await keeping?.value
        await courier.close()
        await driver.close()
        await readers.close()
        await pool.close()
    }

    /// Looks after what nobody reports, until it is closed.
    func beginKeeping() {
        keeping.withLock { keeping in
            keeping =
                keeping
                ?? Task {
                    async let tidying: Void = tidy()
                    await keep()
                    await tidying
                }
        }
    }

    // MARK: What is wanted

    /// Starts a process, unless there is one of that id.
    ///
    /// - Parameter id: nil: a new one.
    /// - Returns: Its id.
    @discardableResult
    package func start(_ start: ProcessStart, id: String? = nil) async throws -> String {
        let id = id ?? TaskID.make()
        _ = try await submit(id, .start(start), isPatient: false)
        return id
    }

    /// Carries out a command.
    ///
    /// - Returns: What the process is then.
    /// - Throws: `ProcessRefusal` or `ProcessMissing`, and nothing has happened; `PostgresError`.
    @discardableResult
    package func perform(_ command: ProcessCommand, on process: String) async throws -> ProcessState.Status {
        try await submit(process, .command(command), isPatient: false)
    }

    /// - Parameter isPatient: Whether it waits for a database that is away.
    @discardableResult
    func submit(_ process: String, _ wish: ProcessRequest.Wish, isPatient: Bool) async throws -> ProcessState.Status {
        guard ProcessID.isUUID(process) else { throw ProcessMissing(id: process) }
        let request = ProcessRequest(process.lowercased(), wish, isPatient: isPatient)
        let isFree = line.withLock { line in
            line.waiting.append(request)
            guard line.batches < Self.lanes else { return false }
            line.batches += 1
            return true
        }
        if isFree { Task { await self.work() } }
        return try await request.wait()
    }

    /// Carries out the same for each; what fails now is found again by the next look.
    func tell(_ processes: [String], _ command: ProcessCommand) async {
        await withTaskGroup(of: Void.self) { group in
            for process in processes {
                group.addTask { _ = try? await self.submit(process, .command(command), isPatient: false) }
            }
        }
    }

    private func work() async {
        while let batch = next() { await carryOut(batch) }
    }

    private func next() -> [ProcessRequest]? {
        line.withLock { line in
            guard !line.waiting.isEmpty else {
                line.batches -= 1
                return nil
            }
            let batch = Array(line.waiting.prefix(Self.most))
            line.waiting.removeFirst(batch.count)
            return batch
        }
    }

    // MARK: Transactions

    /// Goes on until all have their answers.
    private func carryOut(_ batch: [ProcessRequest]) async {
        var batch = batch
        var backoff = Backoff(from: .milliseconds(50), to: .seconds(5))
        while true {
            batch.removeAll(where: \.isAnswered)
            guard !batch.isEmpty else { return }
            do {
                try await transact(batch)
                return noteTrouble(nil)
            } catch let error as PostgresError where !error.isFinal {
                // 23505, a unique violation: the same start came twice at the same moment; now its row is seen. 40: a conflict.
                if error.sqlState != "23505", error.sqlState?.hasPrefix("40") != true {
                    noteTrouble(error)
                    // The transaction may stand although its COMMIT has no answer.
                    await driver.renew()
                    for request in batch where !request.isPatient { request.answer(.failure(error)) }
                }
                try? await Task.sleep(for: backoff.pause)
                backoff.grow()
            } catch {
                // One of them is to blame; the others shall not suffer.
                guard batch.count > 1 else { return batch[0].answer(.failure(error)) }
                for request in batch { await carryOut([request]) }
                return
            }
        }
    }

    private func transact(_ requests: [ProcessRequest]) async throws {
        try await prepare()
        let driver = try await driver.id()
        var batch = ProcessBatch(requests, ArtifactDesk(artifacts))
        let messages = try await pool.withConnection { connection in
            try await read(&batch, connection)
            var changes = try await carryOut(&batch, connection)
            let messages = batch.messages.map { (id: self.driver.nextMessage(of: driver), message: $0) }
            for (id, message) in messages { changes.add(message, id: id) }
            guard !changes.isEmpty else {
                _ = try await connection.query("COMMIT")
                return messages
            }
            let rows = try await connection.pipeline(
                changes.statements(driver: driver) + batch.desk.statements(for: changes.artifacts) + ["COMMIT"]
            )
            guard rows.last?.command == "COMMIT" else {
                throw PostgresError(.server(sqlState: "40000"), "the transaction was rolled back")
            }
            return messages
        }
        for (request, answer) in batch.answers { request.answer(answer) }
        for alert in batch.alerts { celery.logger.error("processes: \(alert)") }
        courier.send(messages)
        if batch.changesTurns { Task { try? await self.admit() } }
    }

    /// Locks the processes and reads what is needed to carry out what is wanted of them.
    private func read(_ batch: inout ProcessBatch, _ connection: PostgresConnection) async throws {
        try batch.take(try await connection.pipeline(["BEGIN"] + batch.questions).dropFirst())
        try await definitions.load(batch.definitions, connection)
        let behind = batch.behind
        guard !behind.isEmpty else { return }
        let later = try await connection.query(
            """
            SELECT e.process::text, (extract(epoch FROM e.time) * 1000)::bigint, e.events::text
            FROM unnest($1::uuid[], $2::int[]) AS r (process, snapshot)
            JOIN chard.process_events e ON e.process = r.process AND e.number > r.snapshot ORDER BY e.process, e.number
            """,
            [ArrayText.of(behind.map(\.id)), ArrayText.of(behind.map(\.snapshot))]
        )
        for row in later {
            batch.replay(try row.text(0), try StoredProcess.events(try row.bytes(2), at: try row.int(1)))
        }
    }

    /// Computes what follows; again, as long as large values turn out to be needed that have to be read.
    private func carryOut(_ batch: inout ProcessBatch, _ connection: PostgresConnection) async throws -> ProcessChanges
    {
        while true {
            var attempt = batch
            let changes = attempt.carryOut(definitions)
            let missing = batch.desk.takeMissing()
            if missing.isEmpty {
                batch = attempt
                return changes
            }
            batch.desk.add(try await artifacts.read(missing) { try await connection.query($0.sql, $0.parameters) })
        }
    }

    /// One line when it begins, and one when it is over.
    private func noteTrouble(_ error: PostgresError?) {
        guard isTroubled.exchange(error != nil, ordering: .relaxed) != (error != nil) else { return }
        if let error {
            celery.logger.error("processes: \(error); trying again")
        } else {
            celery.logger.notice("processes: the database answers again")
        }
    }
}

extension PostgresError {
    /// Whether what was to be stored can never be; all else passes, or somebody mends it.
    var isFinal: Bool {
        if case .invalid = kind { return true }
        return ["22", "54"].contains(sqlState?.prefix(2))
    }
}
