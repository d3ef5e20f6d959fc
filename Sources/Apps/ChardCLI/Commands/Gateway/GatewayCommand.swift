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
        guard 0...65_535 ~= port ?? 0 else { throw ValidationError("--port must be from 0 to 65535") }
    }

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        var chosen = celery.configuration.section(GatewaySettings.self)
        chosen.address = address ?? chosen.address
        chosen.port = port ?? chosen.port
        let companion = try ClusterMember.member(of: celery, targets: [])
        await companion?.prepare()
        BrokenPipes.ignore()
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        var restarts = false
        do {
            let server = try GatewayServer(celery: celery, settings: chosen)
            try await server.run { url in
                print("The gateway is at \(url)")
                ServiceManager.notifyReady()
                companion?.begin(server.health, answeringAt: url)
                restarts = await Self.waitForEnd(signals, server.health, celery: celery)
                server.announceShutdown()
                await companion?.withdraw()
            }
        } catch {
            await companion?.end()
            throw error
        }
        await companion?.end()
        if restarts { await celery.restartProgram() }
    }

    /// - Returns: True if the gateway must restart to use a changed password or settings file, and false after a signal.
    private static func waitForEnd(
        _ signals: UnixSignalsSequence,
        _ health: any HealthSource,
        celery: Celery
    ) async -> Bool {
        let (ends, end) = AsyncStream.makeStream(of: Bool.self)
        // It keeps listening, so that a repeated signal does not cut the shutdown short.
        Task {
            for await _ in signals {
                ShutdownRequest.make()
                end.yield(false)
            }
        }
        let renewal = Task {
            let isChanged = await celery.needsRestart("the gateway cannot connect to a server") {
                await !health.health().isReady
            }
            if isChanged { end.yield(true) }
        }
        defer { renewal.cancel() }
        return await ends.first { _ in true } ?? false
    }
}
