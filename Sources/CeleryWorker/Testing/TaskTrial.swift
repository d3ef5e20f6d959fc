import CeleryProtocol
package import Logging
import Synchronization

/// A worker without servers, for `ChardTesting`: tries tasks by the same code as any worker.
package final class MemoryWorker: Sendable {
    package let celery: Celery
    package let servers: MemoryServers
    fileprivate let core: WorkerCore

    package init(_ configuration: WorkerConfiguration, logger: Logger?) throws {
        servers = try MemoryServers(configuration.worker)
        celery = Celery(configuration: configuration, logger: logger, servers: servers)
        core = try WorkerCore(
            celery: celery,
            configuration: configuration,
            nodename: Hostname.nodename(configuration.worker.hostname),
            logger: celery.logger
        )
    }

    /// Takes the message of a task, or else the oldest one that may lead to it: one of the same workflows, for which there is a
    /// task here.
    ///
    /// - Parameter roots: The first tasks of these workflows.
    package func next(leadingTo id: String, roots: Set<String>) -> MemoryServers.Waiting? {
        servers.remove(id)
            ?? servers.removeFirst { message in
                celery.registry[message.task] != nil && message.rootID.map(roots.contains) ?? false
            }
    }

    /// Begins one try of a task that was sent.
    ///
    /// - Throws: `CeleryError` when two tasks have one name, `ExceptionRecord` when nobody has registered this one.
    package func begin(_ waiting: MemoryServers.Waiting) throws -> TaskTrial {
        try celery.registry.check()
        let catalogue = core.configuration.catalogue
        let queue = core.configuration.consumedQueues.first { $0.name == waiting.queue }
        let lane = Lane(
            index: 0,
            queue: queue ?? catalogue.queue(named: waiting.queue),
            registry: celery.registry,
            catalogue: catalogue
        )
        return TaskTrial(waiting, try TaskRun(of: waiting.batch, lane, at: core.site), core)
    }
}

/// One try of a task, from the message's bytes to its end. Time limits go by a clock of its own, which stands still.
package final class TaskTrial: Sendable {
    private let run: TaskRun
    private let outcomes: AsyncStream<Outcome>.Continuation
    private let ending: Task<Outcome, Never>
    private let elapsed = Mutex(Duration.zero)

    fileprivate init(_ waiting: MemoryServers.Waiting, _ run: TaskRun, _ core: WorkerCore) {
        self.run = run
        let (stream, outcomes) = AsyncStream.makeStream(of: Outcome.self, bufferingPolicy: .bufferingOldest(1))
        self.outcomes = outcomes
        let body = Task {
            outcomes.yield(await Execution.execute(run, TaskContext(run: run, services: core.services)))
            outcomes.finish()
        }
        run.belongs(to: body)
        ending = Task {
            var first: Outcome?
            for await outcome in stream where first == nil { first = outcome }
            let outcome = await core.settleInMemory(run, first ?? .interrupted)
            if case .interrupted = outcome { core.celery.servers?.deliverAgain(waiting) }
            return outcome
        }
    }

    package var end: Outcome { get async { await ending.value } }

    /// The worker ends and does not wait for the task.
    package func shutDown() { run.stop(.shutdown) }

    /// Lets time pass for the limits: past the soft one the body is told to stop, past the hard one it is over.
    package func advance(by time: Duration) {
        let elapsed = elapsed.withLock { elapsed in
            elapsed += time
            return elapsed
        }
        if let hard = run.hardTimeLimit, elapsed >= hard {
            outcomes.yield(.failed(.timeLimitExceeded(hard.secondsValue), traceback: ""))
            outcomes.finish()
            run.stop(.hardTimeLimit)
        } else if let soft = run.softTimeLimit, elapsed >= soft {
            run.stop(.softTimeLimit)
        }
    }
}

extension WorkerCore {
    /// Sends what the end of a run causes: the next try, what follows in a chain, what takes its place.
    fileprivate func settleInMemory(_ run: TaskRun, _ outcome: Outcome) async -> Outcome {
        let (outcome, causes) = workflow.withLinks(outcome, run)
        do {
            for plan in causes { try await workflow.carryOut(plan, mayRepeat: false, for: run.delivery) }
            if case .retry(let delay, _, _) = outcome {
                try await postponement.publishRetry(of: run, after: delay)
            }
            return outcome
        } catch {
            return .failed(UnsendableSignature(error).exception, traceback: "")
        }
    }
}
