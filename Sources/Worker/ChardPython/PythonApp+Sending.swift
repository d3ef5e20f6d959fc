import ChardChildProcesses
import ChardClient

extension PythonApp {
    /// A connection that has the app build messages, for a program that runs no Python pool. Its process is started for
    /// the first message.
    func connection(for celery: Celery) -> AppSender.Connection {
        var request = program.request(.send)
        // The monitor also sends to the brokers of other environments.
        request.environment[DeploymentEnvironment.variable] = celery.configuration.environment.name
        let command = manifest.arguments.first
        let usesLoader = loader.stays && (command == "call" || command == "beat")
        let source: AppProcess.Source = usesLoader ? .loader(loader.server, then: request) : .new(request)
        // Like `celery call`, that command has no real timeout. The other senders run unattended, and must recover from
        // a hang.
        let timeout = Duration.seconds(command == "call" ? 365 * 86_400 : 300)
        let process = AppProcess(source, for: celery, clock: celery.clock, timeout: timeout)
        return { calls in
            try await process.startIfNeeded()
            return try await process.build(calls)
        }
    }
}
