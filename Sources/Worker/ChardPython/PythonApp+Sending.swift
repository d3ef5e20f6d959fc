import ChardChildProcesses
import ChardClient
import ChardServices
import ChardSettings
import Synchronization

extension PythonApp {
    /// A process for the messages of a program that has none with the app. It is started for the first message.
    func connection(for celery: Celery) -> AppSender.Connection {
        var request = program.request(.send)
        // The monitor also sends to the brokers of other environments.
        request.environment[DeploymentEnvironment.variable] = celery.configuration.environment.name
        // `celery call` has no limit either. The other senders run unattended, and must recover from a hang.
        let (source, limit): (AppProcess.Source, Duration) =
            isCall ? (.loader(loader.server), .seconds(365 * 86_400)) : (.new(request), .seconds(300))
        let process = AppProcess(source, for: celery, clock: celery.clock, timeout: limit)
        if isCall { caller.withLock { $0 = process } }
        return { calls in
            try await process.startIfNeeded()
            do {
                return try await process.build(calls)
            } catch CeleryError.timedOut {
                throw AppUnavailable(
                    """
                    the Celery app has not built a message in \(limit.secondsText) s; add a timeout to the network \
                    calls in its routers, apply_async overrides and before_task_publish or after_task_publish receivers
                    """
                )
            }
        }
    }

    private var isCall: Bool { manifest.arguments.first == "call" }

    /// Waits until the process that has imported the app for a command has run its exit handlers, which may have the
    /// command's traces or metrics to send. It would otherwise be killed.
    package func finishCommand() async {
        guard manifest.arguments.first != "worker" else { return }
        caller.withLock { $0 }?.close()
        loader.server.close()
        await loader.exit.wait()
    }
}
