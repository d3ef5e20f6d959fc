import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// Involves the Python app in remote control.
extension WorkerCore {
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

                let reply: CeleryValue? = if let denial { denial } else { await runOwnCommand(request) }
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
