import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// Involves the Python app in the worker's startup, shutdown, health checks and remote control.
extension WorkerCore {
    /// Starts the app's bootsteps and children. Returns when the children can take tasks or a shutdown has begun.
    func startPython() async {
        guard let pool = python?.pool else { return }
        logger.notice("\(pool.app.manifest.summary)\(versionNote)")
        // The note explains the default concurrency, which queues.yaml may have replaced.
        let container = pool.app.manifest.container
        if let note = container.note, container.concurrency == self.pool.size { logger.notice("\(note)") }

        suspend(for: .appStartup)
        let host = PythonPool.Host { [self] isCold in
            if isCold { coldShutdown.begin() }
            shutdown.begin()
        } answer: { [self] name, arguments in
            answerPython(name, arguments)
        }
        await pool.start(host)
        _ = await waitDuringStartup { pool.hasChildren }
    }

    /// Waits for mingle, the consumer's bootsteps and `worker_ready`, and then consumes. Returns false if a shutdown
    /// has begun.
    func finishPythonStartup() async -> Bool {
        guard let pool = python?.pool else { return true }
        if configuration.worker.mingle, configuration.worker.remoteControl {
            // The wait is limited, because the broker may deny mingle's queue.
            let deadline = ContinuousClock.now + .seconds(5)
            _ = await waitDuringStartup {
                control.hasMingled.load(ordering: .relaxed) || ContinuousClock.now > deadline
            }
        }
        guard !shutdown.hasBegun else { return false }

        pool.connected()
        let reminder = Task { [logger] in
            // The app may take any time, but systemd would kill the worker after 90 s.
            try await Task.sleep(for: .seconds(10))
            ServiceManager.notifyReady()
            try await Task.sleep(for: .seconds(50))
            logger.warning("taking no tasks yet: the app's bootsteps and worker_ready receivers have run for 60 s")
        }
        defer { reminder.cancel() }
        guard await waitDuringStartup(until: { pool.isReady }) else { return false }

        resume(after: .appStartup)
        let isConsuming = Shutdown()
        broker.submit(.answer { isConsuming.begin() })
        return await waitDuringStartup { isConsuming.hasBegun }
    }

    var versionNote: String { appVersion.map { "; app version \($0)" } ?? "" }

    /// Polls `isDone`. Returns false if a shutdown begins first.
    func waitDuringStartup(until isDone: () -> Bool) async -> Bool {
        while !shutdown.hasBegun, !isDone() {
            guard (try? await Task.sleep(for: .milliseconds(5))) != nil else { return false }
        }
        return !shutdown.hasBegun
    }

    /// Reports lost connections to the app, and checks that its main process responds, until the worker stops.
    func keepPythonInformed() async {
        guard let python else { return }
        // In the other pools, a task or a debugger may hold up the whole process.
        let pings = Task {
            while python.pool.kind.forks, (try? await Task.sleep(for: .seconds(15))) != nil, !shutdown.hasBegun {
                await python.notify("ping")
            }
        }
        defer { pings.cancel() }

        // Connection numbers start at 1, so 0 means disconnected. The initial -1 matches no number.
        var lastNumber = broker.connectionNumber ?? -1
        while await broker.connectionChanges.wait(until: { broker.connectionNumber ?? 0 != lastNumber }),
            !shutdown.hasBegun
        {
            let number = broker.connectionNumber ?? 0
            guard number != lastNumber else { continue }
            if lastNumber != 0 { python.pool.disconnected() }
            if number != 0 { python.pool.connected() }
            lastNumber = number
        }
    }

    func drainPython() {
        python?.pool.drain()
        python?.pool.beginShutdown(isCold: coldShutdown.hasBegun)
    }

    /// Waits for the app's cleanup, within the grace period of a shutdown that began at `start`.
    func stopPython(since start: ContinuousClock.Instant) async {
        let deadline = start + configuration.worker.gracePeriod
        let limitsThreads = restartsBesideThreads.load(ordering: .relaxed) && !ShutdownRequest.isMade
        await python?.pool.stop(limitsThreads: limitsThreads) {
            coldShutdown.hasBegun || ContinuousClock.now >= deadline
        }
    }

    /// Waits while the prefork pool's tasks handle the signal of a cold shutdown, as Celery does. Tasks that do not
    /// respond are ended after three seconds.
    func waitForSignalledPythonTasks(until deadline: ContinuousClock.Instant) async {
        guard let pool = python?.pool, pool.busyChildCount > 0, .now < deadline else { return }
        logger.warning(
            """
            waiting for \(pool.busyChildCount.counted("task")) to handle the signal; send INT or QUIT again to exit \
            at once
            """
        )

        let responseDeadline = ContinuousClock.now + .seconds(3)
        while pool.busyChildCount > 0, .now < deadline, (try? await Task.sleep(for: .milliseconds(20))) != nil {
            for run in runs.running.all where .now > responseDeadline && pool.isUnresponsive(run) {
                settlement.end(run, .shutdown, as: .interrupted)
            }
        }
        await changes.wait(atMost: .seconds(2)) { runs.running.count == 0 }
    }

    /// Kills the tasks that ignore a cold shutdown, while the main process can still store their state.
    func killPythonTasks() async {
        for run in runs.running.all where run.known.rules.isPython { settlement.end(run, .shutdown, as: .interrupted) }
        await changes.wait(atMost: .seconds(5)) { !runs.running.all.contains(where: \.known.rules.isPython) }
    }

    var pythonVerdict: ProcessHealth.Verdict? {
        guard let pool = python?.pool else { return nil }
        guard let problem = pool.problem else { return .fine }
        return pool.isProblemMinor ? .impaired(problem) : .failing(problem)
    }

    // MARK: Remote control

    /// Stores REVOKED in the app's backend for tasks that have not started, if Chard cannot write to it.
    func markRevokedInPython(_ ids: [String]) {
        guard let python, !python.sharesBackend else { return }
        let running = Set(runs.running.all.map(\.message.id))
        let waiting = ids.filter { !running.contains($0) }.map(CeleryValue.string)
        Task {
            let batchSize = 100
            for start in stride(from: 0, to: waiting.count, by: batchSize) {
                await python.notify("mark_revoked", ["ids": .array(Array(waiting[start...].prefix(batchSize)))])
            }
        }
    }

    /// Whether a control request is one of the app's own commands.
    func needsPython(_ request: ControlRequest) -> Bool {
        guard let manifest = python?.pool.app.manifest else { return false }
        return manifest.commands.contains(request.method) && celery.controlCommands[request.method] == nil
    }

    /// Runs a control request with Python's help, and replies in the app's serializer.
    func control(throughPython command: RawMessage, isSigned: Bool) {
        guard let python else { return }
        let message = PythonMessage(command, DeliveryInfo(exchange: "", routingKey: "", redelivered: false))
        Task { [self] in
            do {
                let request = try await Self.decodeRequest(message, with: python)
                guard try request.isMeant(for: nodename) else { return }
                let denial = denial(of: request)
                if denial == nil, needsPython(request) {
                    return await python.notify("run_command", ["signed": .bool(isSigned)], about: message)
                }

                let reply = if let denial { denial } else { await runOwnCommand(request) }
                guard let reply, request.replyTo != nil else { return }
                await python.notify("reply", ["answer": reply, "signed": .bool(isSigned)], about: message)
            } catch {
                logger.error("Control command error: \(error)")
            }
        }
    }

    /// Has Python convert a request from the app's serializer to JSON, and decodes that.
    private static func decodeRequest(
        _ message: PythonMessage,
        with python: PythonHelper
    ) async throws -> ControlRequest {
        let properties = ControlRequest("").properties(expires: 0)
        let body = JSONWriter.bytes(try await python.value("decode_command", about: message))
        return try ControlRequest(
            properties: properties.indices,
            body: properties.count..<properties.count + body.count,
            in: properties + body,
            accept: .json
        )
    }

    /// Runs a command that the Swift worker implements, and returns its reply.
    private func runOwnCommand(_ request: ControlRequest) async -> CeleryValue? {
        if let command = ControlCommands.waiting(for: request, on: self) {
            return await command.answer(to: request, on: self)
        }
        return ControlCommands.run(request, on: self)
    }
}
