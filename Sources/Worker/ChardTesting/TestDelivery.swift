import CeleryWorker
import ChardMemory
import Synchronization

/// One delivery of a message to a worker of its own.
final class TestDelivery: Sendable {
    /// What the test has done to the task, which applies as soon as the task has started.
    private struct Controls {
        var elapsed = Duration.zero
        var isShutDown = false
    }

    private let engine: Engine
    private let controls = Mutex(Controls())
    private let ending: Task<Outcome?, Never>

    init(_ entry: MemoryQueues.Entry, _ celery: Celery, queue: QueueSettings, _ servers: MemoryServers) throws {
        let (outcomes, ended) = AsyncStream.makeStream(of: Outcome.self)
        let (started, begun) = AsyncStream.makeStream(of: Void.self)
        var options = Engine.Options()
        options.hasOneMessage = true
        options.started = { _ in begun.yield() }
        options.ended = { ended.yield($1) }
        let engine = try Engine(celery, queues: [queue], options: options)
        let handling = engine.handle(entry.message, redelivered: entry.isRedelivered, tag: 1, lane: 0)
        self.engine = engine
        ending = Task {
            // A body that has passed its hard time limit may never return, and a message that waits has no outcome.
            let watch = Task {
                await handling.value
                await Self.waitUntilIdle(engine)
                ended.finish()
            }
            let outcome = await outcomes.first { _ in true }
            await Self.waitUntilIdle(engine)
            watch.cancel()
            begun.finish()
            Self.apply(engine.takeOutput(), of: entry, servers)
            return outcome
        }
        Task { for await _ in started { self.applyControls { _ in } } }
    }

    /// Nil if the task did not run.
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
        while !engine.isIdle, (try? await Task.sleep(for: .microseconds(200))) != nil {}
    }

    private static func apply(_ output: Engine.Output, of entry: MemoryQueues.Entry, _ servers: MemoryServers) {
        servers.results { state in
            for document in output.documents { state.store(document) }
        }
        servers.callLines()
        // The worker is gone now, so the broker requeues what it has not acknowledged.
        if output.answers.allSatisfy(\.requeues) { servers.broker { $0.requeue(entry) } }
    }
}
