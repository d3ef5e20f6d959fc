import ArgumentParser
import CeleryWorker
import ChardChildProcesses
import ChardGateway
import ChardIO
import Cluster
import Foundation
import Logging
import UnixSignals

/// `chard gateway`: the HTTP API for tasks, durable processes and sessions.
struct GatewayCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gateway",
        abstract: "Serve the HTTP API that lets any program run tasks.",
        discussion: """
            EXAMPLES:
              chard -A shop gateway --port 8080
              # Create an API key for a client in gateway.clients
              chard -A shop gateway keys create storefront
            """,
        subcommands: [GatewayKeysCommand.self, GatewayOpenAPI.self]
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(help: "The address to listen on. Default: 127.0.0.1.")
    var address: String?

    @Option(help: "The port to listen on, or 0 for any free port. Default: 8080.")
    var port: Int?

    @OptionGroup var logging: LoggingOptions

    func validate() throws {
        if let port, !(0...65_535).contains(port) { throw ValidationError("--port must be from 0 to 65535") }
    }

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }

        var gatewaySettings = celery.configuration.section(GatewaySettings.self)
        gatewaySettings.address = address ?? gatewaySettings.address
        gatewaySettings.port = port ?? gatewaySettings.port

        let companion = try ClusterMember.member(of: celery, targets: [])
        await companion?.prepare()
        BrokenPipes.ignore()
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)

        var stopReason = StopReason.signal
        do {
            let server = try GatewayServer(celery: celery, settings: gatewaySettings)
            try await server.run { url in
                print("The gateway is at \(url)")
                ServiceManager.notifyReady()
                companion?.begin(server.health, answeringAt: url)
                stopReason = await Self.waitForStop(signals: signals, health: server.health, celery: celery)
                server.announceShutdown()
                await companion?.withdraw()
            }
        } catch {
            await companion?.end()
            throw error
        }

        await companion?.end()
        if stopReason == .changedSettings { await celery.restartProgram() }
    }

    /// Why the gateway stops serving.
    private enum StopReason {
        case signal
        /// The gateway must restart to use a changed password or settings file.
        case changedSettings
    }

    /// Waits until the gateway should stop.
    private static func waitForStop(
        signals: UnixSignalsSequence,
        health: any HealthSource,
        celery: Celery
    ) async -> StopReason {
        let (reasons, continuation) = AsyncStream.makeStream(of: StopReason.self)
        // This task keeps listening, so that a repeated signal does not cut the shutdown short.
        Task {
            for await _ in signals {
                ShutdownRequest.make()
                continuation.yield(.signal)
            }
        }
        let restartWatcher = Task {
            let isChanged = await celery.needsRestart("the gateway cannot connect to a server") {
                await !health.health().isReady
            }
            if isChanged { continuation.yield(.changedSettings) }
        }
        defer { restartWatcher.cancel() }
        return await reasons.first { _ in true } ?? .signal
    }
}
