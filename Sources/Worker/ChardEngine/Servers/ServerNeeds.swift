import CeleryProtocol
import ChardHTTP
import ChardIO
import Synchronization

/// Makes a server's turn one of the needs of a line, for the tasks that are known to call that server first.
struct ServerNeeds: Sendable {
    /// Precedes the service in the `awaitedServer` of a message that waits for a turn.
    static let awaitedPrefix = "a turn at "
    /// How many lines of a service may each wait in a slot of the worker. With two, a line that has just arrived need
    /// not wait for one with a backlog.
    static let maxAsking = 2
    /// After this time, a line gives up its slot and competes for it again, and a task gives up an unused turn.
    private static let maxIdleTime = Duration.seconds(1)
    /// The service's name is a part of the line's name.
    private static let maxServiceBytes = 300

    let turns: ServerTurns
    private let flow: FlowState
    private let celery: Celery
    private let clock: any EngineClock
    /// False in a test's engine, which gets a single message.
    private let hasLines: Bool

    init(_ resources: EngineResources, _ flow: FlowState) {
        self.flow = flow
        celery = resources.context.celery
        clock = celery.clock
        hasLines = resources.embedding?.hasOneMessage != true
        turns = ServerTurns(
            worker: flow.worker,
            broker: resources.broker,
            troubles: celery.troubles,
            clock: clock
        ) { flow.store }
    }

    /// Whether workers share the turns through a store.
    var isShared: Bool { flow.store != nil }

    /// Whether a run may need a turn before it starts.
    @inline(__always)
    static func mayApply(to run: TaskRun) -> Bool { run.known.task.callsServer || run.message.awaitedServer != nil }

    /// The service at which a run needs a turn before it starts, if any.
    ///
    /// A partition's task waits in its call instead, because no other task of the partition could start meanwhile.
    func service(of run: TaskRun) async -> String? {
        guard hasLines, Self.mayApply(to: run), run.delivery.lane.isShared else { return nil }
        var service = await run.known.task.firstService?(run.message)
        if let awaited = run.message.awaitedServer, awaited.hasPrefix(Self.awaitedPrefix) {
            service = String(awaited.dropFirst(Self.awaitedPrefix.count))
        }
        guard let service, service.utf8.count <= Self.maxServiceBytes else { return nil }
        guard !service.utf8.contains(UInt8(ascii: "\t")), choice(for: service) != nil else { return nil }
        return service
    }

    /// Waits briefly for the turn that a line needs, if any, and adds it to a permit.
    ///
    /// - Parameter since: When the line first asked for this turn, so that calls which wait in a slot do not pass it.
    func acquire(
        for turn: Turn,
        since: MonotonicTime?,
        _ permit: inout Permit,
        in lane: Lane
    ) async -> Scheduler.Refusal? {
        guard let service = turn.key.line.keyed?.server, let choice = choice(for: service) else { return nil }
        var claim = ServerTurns.Claim(lane, turn)
        claim.since = since
        permit.server = await turns.take(choice, claim, waiting: .upTo(Self.maxIdleTime))
        return permit.server == nil ? .retry(after: .zero) : nil
    }

    /// Keeps a server's turn for the first call of the task that starts in a line's turn. It is freed if that task does
    /// other work first, and the call then waits for another.
    func reserve(_ serverTurn: CallTurn, in turn: Turn) {
        turn.state.withLock { $0.server = serverTurn }
        clock.spawn { [clock, weak turn] in
            try? await clock.sleep(for: Self.maxIdleTime)
            turn?.takeServerTurn()?.end()
        }
    }

    private func choice(for service: String) -> ServerChoice? {
        guard let servers = celery.awaitedServers?.servers(for: service), !servers.isEmpty else { return nil }
        return ServerChoice(service, at: servers)
    }
}

extension TurnQueue.Claim {
    /// - Parameter turn: The turn of the task's line, which has its fairness key.
    init(_ lane: Lane, _ turn: Turn?) {
        self.init(queue: lane.queue.name, priority: lane.queue.priority, share: turn?.share ?? Share(key: nil))
    }
}

extension Celery {
    /// Registers a task that gets a server's turn before it starts.
    ///
    /// - Parameter service: Returns the `ServerChoice.service` of the task's first call, or nil if it will make none.
    ///   It also gets the task's message.
    package func register<T: CeleryTask>(
        _ type: T.Type,
        calling service: @escaping @Sendable (T, TaskMessage) async -> String?,
        run: @escaping @Sendable (T, TaskContext) async throws -> T.Output
    ) where T.Output: Encodable {
        let plain = RegisteredTask(type, run: run)
        let task = RegisteredTask(
            name: plain.name,
            type: type,
            options: plain.options,
            parameters: plain.parameters,
            parameterNames: plain.parameterNames,
            firstService: { message in
                // A task with wrong arguments fails without a call.
                guard let task = try? T.bind(message.body) else { return nil }
                return await service(task, message)
            },
            body: plain.body
        )
        registry.register(task)
    }
}
