import CeleryProtocol
import ChardAMQP
import ChardChildProcesses
import Logging
import OrderedCollections
import Synchronization

/// The Python app's part in the worker's life: startup, reloads, health and remote control.
extension WorkerCore {
    /// Starts the children, and returns when they can take tasks or a shutdown has begun.
    func startPython() async {
        guard let python else { return }
        logger.notice("\(python.pool.app.manifest.summary)")
        python.pool.start { [self] in
            // A replacement of the helper starts the app's bootsteps again.
            if isPythonReady.load(ordering: .relaxed) { Task { await python.notify("ready") } }
        }
        while python.pool.problem != nil, !shutdown.hasBegun { try? await Task.sleep(for: .milliseconds(10)) }
    }

    /// Sends `worker_ready`, and then `heartbeat_sent` while the worker is connected. Returns when it is cancelled.
    func keepPythonInformed() async {
        guard let python else { return }
        isPythonReady.store(true, ordering: .relaxed)
        await python.notify("ready")
        guard python.signals.contains("heartbeat_sent"), configuration.worker.heartbeat else { return }
        repeat {
            if broker.connection.0 { await python.notify("heartbeat") }
        } while (try? await Task.sleep(for: configuration.worker.heartbeatInterval)) != nil
    }

    func drainPython(isCold: Bool) {
        guard let python else { return }
        python.pool.drain()
        guard python.signals.contains("worker_shutting_down") else { return }
        Task { await python.notify("shutting_down", ["how": isCold ? "Cold" : "Warm"]) }
    }

    /// Kills the tasks that ignore a cold shutdown, while the helper can still store their state.
    func killPythonTasks() async {
        let isRunning = { self.runs.running.all.contains(where: \.known.rules.isPython) }
        for run in runs.running.all where run.known.rules.isPython { settlement.end(run, .shutdown, as: .interrupted) }
        for _ in 0..<500 where isRunning() { try? await Task.sleep(for: .milliseconds(10)) }
    }

    var pythonVerdict: ProcessHealth.Verdict? {
        guard let pool = python?.pool else { return nil }
        return pool.problem.map { pool.isStarting ? .impaired($0) : .failing($0) } ?? .fine
    }

    /// Imports the app again and replaces the children. Returns true if that is not enough and the worker must restart.
    func reloadPython() async -> Bool {
        guard let pool = python?.pool, let settings = configuration.python else { return true }
        logger.notice("reloading the app")
        do {
            let loader = try await PythonLoader.start(pool.app.program, .run)
            if pool.kind.forks, loader.manifest == pool.app.manifest, !settings.haveFilesChanged(configuration.file) {
                pool.adopt(loader)
                logger.notice("reloaded the app; running tasks finish with the old code")
                return false
            }
            loader.server.kill()
            try AppSettings.read(loader.manifest)
            logger.notice("restarting when the running tasks have finished, to apply the changes")
            return true
        } catch {
            logger.error("\(error)\nThe worker keeps running the old code. Fix the error and send HUP again.")
            return false
        }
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
                guard let answer = denial ?? ControlCommands.run(request, on: self), request.replyTo != nil else {
                    return
                }
                await python.notify("reply", ["answer": answer, "signed": .bool(isSigned)], about: message)
            } catch {
                logger.error("Control command error: \(error)")
            }
        }
    }
}
