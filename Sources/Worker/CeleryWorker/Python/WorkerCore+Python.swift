import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// The Python app's part in the worker's life: startup, shutdown, health and remote control.
extension WorkerCore {
    /// Starts the app's bootsteps and children. Returns when the children can take tasks or a shutdown has begun.
    func startPython() async {
        guard let pool = python?.pool else { return }
        logger.notice("\(pool.app.manifest.summary)\(versionNote)")
        // queues.yaml may have replaced the default.
        let container = pool.app.manifest.container
        if let note = container.note, container.concurrency == self.pool.size { logger.notice("\(note)") }
        suspend(for: .appStartup)
        let host = PythonPool.Host { [self] isCold in
            if isCold { coldShutdown.begin() }
            shutdown.begin()
        } answer: { [self] in
            answerPython($0, $1)
        }
        await pool.start(host)
        _ = await waitDuringStartup { pool.hasChildren }
    }

    /// Waits for mingle, the consumer's bootsteps and `worker_ready`, and then consumes. False after a shutdown began.
    func finishPythonStartup() async -> Bool {
        guard let pool = python?.pool else { return true }
        if configuration.worker.mingle, configuration.worker.remoteControl {
            // The broker may deny mingle's queue.
            let end = ContinuousClock.now + .seconds(5)
            _ = await waitDuringStartup { control.hasMingled.load(ordering: .relaxed) || ContinuousClock.now > end }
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
        var known = broker.connectionNumber ?? -1
        while await broker.connectionChanges.wait(until: { broker.connectionNumber ?? 0 != known }),
            !shutdown.hasBegun
        {
            let number = broker.connectionNumber ?? 0
            guard number != known else { continue }
            if known != 0 { python.pool.disconnected() }
            if number != 0 { python.pool.connected() }
            known = number
        }
    }

    func drainPython() {
        python?.pool.drain()
        python?.pool.beginShutdown(isCold: coldShutdown.hasBegun)
    }

    /// Waits for the app's cleanup, within the grace period of a shutdown that began at `start`.
    func stopPython(since start: ContinuousClock.Instant) async {
        let end = start + configuration.worker.gracePeriod
        let limitsThreads = restartsBesideThreads.load(ordering: .relaxed) && !ShutdownRequest.isMade
        await python?.pool.stop(limitsThreads: limitsThreads) { coldShutdown.hasBegun || ContinuousClock.now >= end }
    }

    /// As under Celery, the prefork pool's tasks take their time to handle the signal of a cold shutdown.
    func waitForSignalledPythonTasks(until end: ContinuousClock.Instant) async {
        guard let pool = python?.pool, pool.busyChildCount > 0, .now < end else { return }
        logger.warning(
            """
            waiting for \(pool.busyChildCount.counted("task")) to handle the signal; send INT or QUIT again to exit \
            at once
            """
        )
        let lastChance = ContinuousClock.now + .seconds(3)
        while pool.busyChildCount > 0, .now < end, (try? await Task.sleep(for: .milliseconds(20))) != nil {
            for run in runs.running.all where .now > lastChance && pool.isUnresponsive(run) {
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
        return pool.problem.map { pool.isProblemMinor ? .impaired($0) : .failing($0) } ?? .fine
    }

    // MARK: Remote control

    /// Stores REVOKED in the app's backend for tasks that have not started, if Chard cannot write to it.
    func markRevokedInPython(_ ids: [String]) {
        guard let python, !python.sharesBackend else { return }
        let running = Set(runs.running.all.map(\.message.id))
        let waiting = ids.filter { !running.contains($0) }.map(CeleryValue.string)
        Task {
            for start in stride(from: 0, to: waiting.count, by: 100) {
                await python.notify("mark_revoked", ["ids": .array(Array(waiting[start...].prefix(100)))])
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
                let properties = ControlRequest("").properties(expires: 0)
                let body = JSONWriter.bytes(try await python.value("decode_command", about: message))
                let request = try ControlRequest(
                    properties: properties.indices,
                    body: properties.count..<properties.count + body.count,
                    in: properties + body,
                    accept: .json
                )
                guard try request.isMeant(for: nodename) else { return }
                let denial = denial(of: request)
                if denial == nil, needsPython(request) {
                    return await python.notify("run_command", ["signed": .bool(isSigned)], about: message)
                }
                let waiting = denial == nil ? ControlCommands.waiting(for: request, on: self) : nil
                let known = await waiting?.answer(to: request, on: self) ?? denial
                guard let answer = known ?? ControlCommands.run(request, on: self), request.replyTo != nil else {
                    return
                }
                await python.notify("reply", ["answer": answer, "signed": .bool(isSigned)], about: message)
            } catch {
                logger.error("Control command error: \(error)")
            }
        }
    }
}
