import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardIO
import ChardPostgres
import ChardServices
import Logging
import Synchronization

/// Applies requests to durable processes and sends the messages that follow.
///
/// Any number of engines may share a database, in workers, commands and the monitor. None is the leader. Requests that
/// arrive during one transaction are applied together in the next.
package final class ProcessEngine: Sendable {
    package let celery: Celery
    /// The pool for transitions. Its statements find rows by key, however small the tables were when they were planned.
    let pool: PostgresPool
    /// The pool for pages and lists, which need other plans and must not delay transitions.
    let readers: PostgresPool
    let driver: ProcessDriver
    let definitions = DefinitionStore()
    /// The recently used states of processes. The cache's size counts bytes of JSON.
    let states = StateCache(size: 32 << 20)
    let artifacts: ArtifactStore
    let settings: ProcessSettings
    let sender: ProcessSender
    /// Whether this engine sends messages, which only workers do. Other engines leave their messages in the database,
    /// so that the workers' routes, queue settings and result backend apply.
    let sendsMessages: Bool
    /// Whether the tables are known to be migrated.
    let isPrepared = Atomic(false)
    /// Whether an outage of the database has been logged, and its end has not.
    let isInOutage = Atomic(false)
    /// Whether a failure of the search for lost steps has been logged, and no search has succeeded since.
    let hasSearchFailed = Atomic(false)
    private let pending = Mutex(RequestQueue())
    private let loopsTask = Mutex<Task<Void, Never>?>(nil)

    /// Session settings that make PostgreSQL use indexes. With sequential scans disabled, a plan that needs one looks
    /// so costly that `jit` would compile it, for 200 ms.
    static let indexScanSettings = ["enable_seqscan": "off", "jit": "off"]

    /// Creates an engine, which connects on first use.
    package init(_ celery: Celery, _ url: PostgresURL, sendsMessages: Bool = false) {
        self.celery = celery
        self.sendsMessages = sendsMessages
        settings = celery.configuration.section(ProcessSettings.self)

        var sessionSettings = Self.indexScanSettings
        sessionSettings["enable_hashjoin"] = "off"
        sessionSettings["enable_mergejoin"] = "off"
        let options = PostgresPoolOptions(size: RequestQueue.concurrency + 3, settings: sessionSettings)
        pool = PostgresPool(url, options: options, logger: celery.logger)
        readers = PostgresPool(url, options: PostgresPoolOptions(size: 2), logger: celery.logger)
        artifacts = ArtifactStore(above: settings.artifactsAbove)
        driver = ProcessDriver(pool, name: "\(celery.processID)@\(Hostname.full)", celery: celery)
        sender = ProcessSender(celery, url)
        sender.onRejection = { [weak self] message, error in
            guard let (process, report) = message.substitute(error) else { return }
            try await self?.report(report, to: process)
        }
    }

    /// Waits a few seconds for messages that are being sent, and closes the connections to the database.
    package func close() async {
        let loopsTask = loopsTask.withLock(\.self)
        loopsTask?.cancel()
        await loopsTask?.value
        await sender.close()
        await driver.close()
        await readers.close()
        await pool.close()
    }

    /// Starts the background loops, which run until the engine is closed.
    func startLoops() {
        loopsTask.withLock { task in
            if task == nil { task = Task { await BackgroundLoop.run(loops) } }
        }
    }

    // MARK: Requests

    /// Starts a process. Repeating a start with the same ID changes nothing.
    ///
    /// - Parameter id: The process ID, or nil for a new UUID.
    /// - Returns: The process ID.
    /// - Throws: `ProcessConflict`, `ProcessRefusal`, `TemplateError` for bad input, or `PostgresError`.
    @discardableResult
    package func start(_ start: ProcessStart, id: String? = nil) async throws -> String {
        let id = id ?? TaskID.make()
        try ProcessID.check(id)
        let response = try await submit(ProcessRequest(id, .start(start), waitsForDatabase: false))
        return response?.id ?? id
    }

    /// Applies a command.
    ///
    /// - Returns: The status afterwards.
    /// - Throws: `ProcessRefusal` or `ProcessMissing`, and nothing has changed; or `PostgresError`.
    @discardableResult
    package func perform(_ command: ProcessCommand, on process: String) async throws -> ProcessState.Status {
        let response = try await submit(ProcessRequest(process, .command(command), waitsForDatabase: false))
        return response?.status ?? .queued
    }

    /// Applies a request, and waits until its transaction has committed.
    ///
    /// - Returns: nil if the request was kept for a process that has not started yet.
    @discardableResult
    func submit(_ request: ProcessRequest) async throws -> ProcessResponse? {
        enqueue([request])
        return try await request.wait()
    }

    /// Applies one command to each process. Errors are ignored, because the caller finds those processes again in its
    /// next round.
    func applyToEach(_ processes: [String], _ command: ProcessCommand) async {
        let requests = processes.map { ProcessRequest($0, .command(command), waitsForDatabase: false) }
        enqueue(requests)
        for request in requests { _ = try? await request.wait() }
    }

    /// Queues requests for the next transactions, and does not wait for their responses.
    func enqueue(_ requests: [ProcessRequest]) {
        let newLoopCount = pending.withLock { queue in
            var count = 0
            for request in requests {
                if queue.add(request) { count += 1 }
            }
            return count
        }
        for _ in 0..<newLoopCount {
            Task { await runTransactions() }
        }
    }

    /// Runs one transaction after another, until no request is left.
    private func runTransactions() async {
        var batch: [ProcessRequest] = []
        while let next = pending.withLock({ $0.next(after: batch) }) {
            batch = next
            await execute(batch)
        }
    }
}
