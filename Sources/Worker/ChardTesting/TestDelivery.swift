import CeleryWorker
import ChardMemory
import Synchronization

/// One delivery of a message in a test. Each delivery has its own engine, which is gone afterwards.
final class TestDelivery: Sendable {
    /// What the test has done to the task, which applies as soon as the task has started.
    private struct Controls {
        var elapsed = Duration.zero
        var isShutDown = false
    }

    private let engine: Engine
    private let controls = Mutex(Controls())
    /// Ends when the engine has done everything for the message.
    private let ending: Task<Outcome?, Never>

    init(_ entry: MemoryQueues.Entry, celery: Celery, queue: QueueSettings, servers: MemoryServers) throws {
        let (outcomes, outcomesContinuation) = AsyncStream.makeStream(of: Outcome.self)
        let (starts, startsContinuation) = AsyncStream.makeStream(of: Void.self)

        var options = Engine.Options()
        options.hasOneMessage = true
        options.started = { _ in startsContinuation.yield() }
        options.ended = { _, outcome in outcomesContinuation.yield(outcome) }
        let engine = try Engine(celery, queues: [queue], options: options)
        let handling = engine.handle(entry.message, redelivered: entry.isRedelivered, tag: 1, lane: 0)
        self.engine = engine

        ending = Task {
            // Neither wait is enough alone. A body that has passed its hard time limit may never return, and a message
            // that is held back has no outcome.
            let idleWatcher = Task {
                await handling.value
                await Self.waitUntilIdle(engine)
                outcomesContinuation.finish()
            }
            let outcome = await outcomes.first { _ in true }
            await Self.waitUntilIdle(engine)
            idleWatcher.cancel()
            startsContinuation.finish()

            Self.apply(engine.takeOutput(), of: entry, to: servers)
            return outcome
        }

        // The test may have used the controls before the task started.
        Task {
            for await _ in starts { self.applyControls { _ in } }
        }
    }

    /// The task's outcome, or nil if its body did not run. Reading it waits until the delivery has ended.
    var outcome: Outcome? { get async { await ending.value } }

    func shutDown() { applyControls { $0.isShutDown = true } }

    func advance(by time: Duration) { applyControls { $0.elapsed += time } }

    private func applyControls(_ change: (inout Controls) -> Void) {
        let controls = controls.withLock { controls in
            change(&controls)
            return controls
        }
        if controls.elapsed > .zero { engine.checkTimeLimits(elapsed: controls.elapsed) }
        if controls.isShutDown { engine.interrupt() }
    }

    private static func waitUntilIdle(_ engine: Engine) async {
        while !engine.isIdle {
            guard (try? await Task.sleep(for: .microseconds(200))) != nil else { return }
        }
    }

    /// Stores the engine's results, and acknowledges or requeues the message, as a worker's main thread would.
    private static func apply(_ output: Engine.Output, of entry: MemoryQueues.Entry, to servers: MemoryServers) {
        servers.results { state in
            for document in output.documents { state.store(document) }
        }
        servers.callLines()
        // The worker is gone now, so the broker requeues what it has not acknowledged.
        if output.answers.allSatisfy(\.requeues) { servers.broker { $0.requeue(entry) } }
    }
}
