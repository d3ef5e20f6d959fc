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
    /// For transitions. Its statements find rows by key, however small the tables were when they were planned.
    let pool: PostgresPool
    /// For pages and lists, which need other plans and must not delay transitions.
    let readers: PostgresPool
    let driver: ProcessDriver
    let definitions = DefinitionStore()
    /// The size counts bytes of JSON.
    let states = StateCache(size: 32 << 20)
    let artifacts: ArtifactStore
    let settings: ProcessSettings
    let sender: ProcessSender
    /// Only workers do. Other engines leave their messages in the database, so that the workers' routes, queue
    /// settings and result backend apply.
    let sendsMessages: Bool
    let isPrepared = Atomic(false)
    let isInOutage = Atomic(false)
    let hasSearchFailed = Atomic(false)
    private let pending = Mutex(RequestQueue())
    private let loopsTask = Mutex<Task<Void, Never>?>(nil)

    /// With sequential scans disabled, a plan that needs one looks so costly that `jit` would compile it, for 200 ms.
    static let byKey = ["enable_seqscan": "off", "jit": "off"]

    /// Connects on first use.
    package init(_ celery: Celery, _ url: PostgresURL, sendsMessages: Bool = false) {
        self.celery = celery
        self.sendsMessages = sendsMessages
        self.settings = celery.configuration.section(ProcessSettings.self)
        let settings = Self.byKey.merging(["enable_hashjoin": "off", "enable_mergejoin": "off"]) { $1 }
        let options = PostgresPoolOptions(size: RequestQueue.concurrency + 3, settings: settings)
        pool = PostgresPool(url, options: options, logger: celery.logger)
        readers = PostgresPool(url, options: PostgresPoolOptions(size: 2), logger: celery.logger)
        artifacts = ArtifactStore(above: self.settings.artifactsAbove)
        driver = ProcessDriver(pool, name: "\(celery.processID)@\(Hostname.full)", celery: celery)
        sender = ProcessSender(celery, url)
        sender.refused = { [weak self] message, error in
            if let (process, report) = message.substitute(error) { try await self?.report(report, to: process) }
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
        loopsTask.withLock { $0 = $0 ?? Task { await BackgroundLoop.run(loops) } }
    }

    // MARK: Requests

    /// Starts a process. Repeating a start with the same ID changes nothing.
    ///
    /// - Parameter id: nil: a new UUID.
    /// - Returns: The process ID.
    /// - Throws: `ProcessConflict`, `ProcessRefusal`, `TemplateError` for bad input, or `PostgresError`.
    @discardableResult
    package func start(_ start: ProcessStart, id: String? = nil) async throws -> String {
        let id = id ?? TaskID.make()
        try ProcessID.check(id)
        return try await submit(ProcessRequest(id, .start(start), waitsForDatabase: false))?.id ?? id
    }

    /// Applies a command.
    ///
    /// - Returns: The status afterwards.
    /// - Throws: `ProcessRefusal` or `ProcessMissing`, and nothing has changed; or `PostgresError`.
    @discardableResult
    package func perform(_ command: ProcessCommand, on process: String) async throws -> ProcessState.Status {
        try await submit(ProcessRequest(process, .command(command), waitsForDatabase: false))?.status ?? .queued
    }

    @discardableResult
    func submit(_ request: ProcessRequest) async throws -> ProcessResponse? {
        enqueue([request])
        return try await request.wait()
    }

    /// Applies one command to each process. The caller finds those that fail again in its next round.
    func applyToEach(_ processes: [String], _ command: ProcessCommand) async {
        let requests = processes.map { ProcessRequest($0, .command(command), waitsForDatabase: false) }
        enqueue(requests)
        for request in requests { _ = try? await request.wait() }
    }

    /// Does not wait for the answers.
    func enqueue(_ requests: [ProcessRequest]) {
        let newLoops = pending.withLock { pending in requests.count { pending.add($0) } }
        for _ in 0..<newLoops { Task { await work() } }
    }

    private func work() async {
        var batch: [ProcessRequest] = []
        while let next = pending.withLock({ $0.next(after: batch) }) {
            batch = next
            await execute(batch)
        }
    }
}
