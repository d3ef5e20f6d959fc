import CeleryWorker
import ChardIO
import ChardNIOTLS
import ChardRedis
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// One replica of the HTTP gateway. It listens, runs the background work of its parts, and shuts down gracefully.
///
/// Unlike the monitor, it uses SwiftNIO directly. Hummingbird 2.28 has no 503 beyond a limit of connections, no JSON
/// response to invalid HTTP, no `100 Continue`, no 408 for a slow body and no timeout for writes. A port that added
/// these guards made this folder longer (945 lines instead of 861).
///
/// That port also cost more. With optimized builds, a handler that does nothing and 1,000 connections, the HTTP layer
/// took 119 µs of CPU time per request instead of 54 µs (medians of five interleaved runs on two busy cores). An idle
/// connection took 18 KiB instead of 6.5 KiB.
package final class GatewayServer: Sendable {
    private static let maxEventLoops = 8
    /// How many calls to the broker and Redis one request makes at most, each within `gateway.timeout`.
    static let maxCallsPerRequest = 4
    private static let drainPollInterval = Duration.milliseconds(10)

    private let gateway: Gateway
    private let status: GatewayHealth
    private let listener: HTTPListener

    package var health: any HealthSource { status }

    /// - Throws: An error that says which setting to fix.
    package init(celery: Celery, settings: GatewaySettings) throws {
        listener = try HTTPListener(
            address: settings.address,
            port: settings.port,
            tls: settings.tls,
            name: "gateway",
            logger: celery.logger
        )
        gateway = try Gateway(GatewayContext(celery: celery, settings: settings))
        status = GatewayHealth(gateway)
    }

    /// Serves until `shutdown` returns, and then finishes the requests in progress.
    ///
    /// - Parameter shutdown: Called with the gateway's URL as soon as it is listening.
    package func run(until shutdown: (_ url: String) async -> Void) async throws {
        let settings = gateway.context.settings
        defer {
            for part in gateway.parts { part.close() }
            gateway.context.redis.close()
        }
        raiseFileLimit()
        try await gateway.tasks.start()

        // The loops get half of the cores, because the threads of the publisher and the Redis client are as busy.
        let loopCount = min(max(1, System.coreCount / 2), Self.maxEventLoops)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: loopCount)
        let responder = Responder(gateway, health: status)
        let sets = group.makeIterator().map { loop in
            ConnectionSet(on: loop, load: status.load, maxConnections: settings.maxConnections) { exchange in
                await responder.respond(to: exchange)
            }
        }
        let channel = try await listen(on: group, sets: sets)
        let background = Task { await runBackgroundWork() }

        let port = channel.localAddress?.port ?? settings.port
        status.port.store(port, ordering: .relaxed)
        await shutdown(listener.url(boundPort: port))

        await drain(channel, sets: sets)
        background.cancel()
        await background.value
    }

    /// Makes `/ready` fail, so that load balancers stop sending requests.
    package func announceShutdown() { status.load.isStopping.store(true, ordering: .relaxed) }

    private func runBackgroundWork() async {
        await withDiscardingTaskGroup { [gateway, status] group in
            for part in gateway.parts {
                group.addTask { await part.run(in: gateway) }
            }
            group.addTask { await GatewayReplicas.report(status, of: gateway) }
        }
    }

    private func listen(on group: any EventLoopGroup, sets: [ConnectionSet]) async throws -> any Channel {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 4096)
            .serverChannelOption(.maxMessagesPerRead, value: 256)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        AcceptBackoffHandler(shouldForwardIOErrorCaught: false)
                    )
                }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelInitializer { [certificate = listener.certificate] channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let certificate { try pipeline.addHandler(TLSHandler(certificate.current())) }
                    let set = sets.first { $0.executor.loop === channel.eventLoop } ?? sets[0]
                    try Self.addHTTP(to: pipeline, in: set)
                }
            }
        do {
            return try await bootstrap.bind(host: listener.address, port: listener.port).get()
        } catch {
            throw listener.problem(error)
        }
    }

    /// Adds the handlers that serve HTTP/1.1 on one connection.
    static func addHTTP(to pipeline: ChannelPipeline.SynchronousOperations, in set: ConnectionSet) throws {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = 16 << 10
        limits.maxHeaderListSize = 32 << 10
        limits.maxHeaderFieldCount = 100

        try pipeline.addHandler(HTTPResponseEncoder())
        try pipeline.addHandler(ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)))
        try pipeline.addHandler(HTTPConnection(in: set))
    }

    /// Stops accepting connections after `gateway.drain_delay`, and waits for the requests in progress.
    private func drain(_ channel: any Channel, sets: [ConnectionSet]) async {
        let load = status.load
        let context = gateway.context
        announceShutdown()
        context.logger.info("gateway: shutting down; finishing the requests in progress")
        try? await context.clock.sleep(for: context.settings.drainDelay)
        try? await channel.close()
        for set in sets { set.drain() }

        let deadline = context.clock.now.advanced(by: context.settings.timeout * Self.maxCallsPerRequest)
        while load.requests.load(ordering: .relaxed) + load.connections.load(ordering: .relaxed) > 0 {
            guard context.clock.now < deadline else {
                let count = load.connections.load(ordering: .relaxed)
                return context.logger.warning("gateway: closing \(count) connections that did not finish in time")
            }
            try? await context.clock.sleep(for: Self.drainPollInterval)
        }
    }

    /// Raises the soft limit of open files, which is usually 1,024 and so far below `gateway.max_connections`.
    private func raiseFileLimit() {
        let resource = Int32(RLIMIT_NOFILE.rawValue)
        let otherFiles = 200
        let required = rlim_t(gateway.context.settings.maxConnections + otherFiles)
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < required else { return }
        limit.rlim_cur = min(required, limit.rlim_max)
        if setrlimit(resource, &limit) != 0 || limit.rlim_cur < required {
            gateway.context.logger.warning(
                "gateway: the limit of \(limit.rlim_max) open files is too low for gateway.max_connections; raise it with ulimit -n or LimitNOFILE"
            )
        }
    }
}
