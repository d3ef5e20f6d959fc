import ChardChildProcesses
import ChardClient

extension PythonApp {
    /// A process for the messages of a program that has none with the app. It is started for the first message.
    func connection(for celery: Celery) -> AppSender.Connection {
        var request = program.request(.send)
        // The monitor also sends to the brokers of other environments.
        request.environment[DeploymentEnvironment.variable] = celery.configuration.environment.name
        let source: AppProcess.Source = manifest.arguments.first == "call" ? .loader(loader.server) : .new(request)
        let process = AppProcess(source, for: celery, clock: celery.clock, timeout: .seconds(30))
        return { calls in
            try await process.startIfNeeded()
            return try await process.build(calls)
        }
    }
}
