import CeleryWorker
import ProcessEngine
import Synchronization

/// The process database of each environment. It connects on first use.
final class ProcessService: GatewayPart {
    private struct Database {
        let engine: ProcessEngine
        let watch: ProcessWatch
    }

    /// The databases that have been used, by the name of their environment.
    private let databases = Mutex<[String: Database]>([:])

    /// The processes that a client can see, in the environment that holds its state.
    func of(_ client: GatewayClient, in gateway: Gateway) throws(Problem) -> ClientProcesses {
        let environment = gateway.environments.base(client: client.name)
        let database = databases.withLock { databases in
            if databases[environment.name] == nil,
                let url = environment.celery.configuration.section(ProcessSettings.self).url
            {
                let engine = ProcessEngine(environment.celery, url)
                databases[environment.name] = Database(engine: engine, watch: ProcessWatch(engine))
            }
            return databases[environment.name]
        }
        guard let database else {
            throw Problem(.notFound, "the gateway has no durable processes; set processes.url in its settings")
        }
        return ClientProcesses(
            client: client,
            engine: database.engine,
            watch: database.watch,
            timeout: gateway.context.settings.timeout,
            clock: gateway.context.clock
        )
    }

    /// Waits until it is cancelled, and then closes the databases. `close()` cannot do that, because it is synchronous.
    func run(in gateway: Gateway) async {
        while !Task.isCancelled { try? await Task.sleep(for: .seconds(3600)) }

        // Closing needs a new task, because this one is cancelled.
        let engines = databases.withLock { $0.values.map(\.engine) }
        let closing = Task {
            for engine in engines { await engine.close() }
        }
        await closing.value
    }
}
