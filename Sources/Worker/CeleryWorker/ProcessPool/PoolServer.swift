import CeleryProtocol
import ChardChildProcesses
import Foundation
import Logging
import Synchronization
import Tracing

/// A child's side of the pool: runs one job after the other, until the worker closes the socket or is gone.
final class PoolServer: Sendable {
    private let core: WorkerCore
    private let socket: ParentSocket
    private let threads = ChildThreads()
    private let lanes = Mutex<[String: Lane]>([:])
    private let current = Mutex<(job: UInt32, run: TaskRun)?>(nil)

    private init(core: WorkerCore, socket: ParentSocket) {
        self.core = core
        self.socket = socket
    }

    /// Serves, if this process was started as a worker's child; returns if it was not.
    static func serveIfChild(_ celery: Celery) async throws {
        guard let membership = PoolMembership.current else { return }
        // Takes the first frame if the program has not loaded its settings from a file.
        _ = SettingsSource.inherited
        guard let socket = ParentSocket(descriptor: membership.descriptor, parent: membership.parent) else {
            throw CeleryError.notRunning(
                "\(PoolMembership.variable) is set, but this process is not a child of a worker; unset it"
            )
        }
        let core = try WorkerCore(
            celery: celery,
            configuration: celery.configuration,
            nodename: Hostname.nodename(celery.configuration.worker.hostname),
            logger: celery.logger
        )
        await PoolServer(core: core, socket: socket).serve()
    }

    private func serve() async -> Never {
        core.events.relay { [socket] type, fields in
            var frame = PoolFrameWriter(PoolFrame.Report.event.rawValue)
            frame.add(type)
            frame.add(JSONWriter.bytes(.map(fields)))
            socket.send(frame.bytes)
        }
        // Said before the first job begins: a child that ends without having said it has begun none.
        socket.send([PoolFrame.Report.ready.rawValue])
        threads.start(reading: { [socket] in socket.nextFrame() }, obey: obey, end: end)
        while true { try? await Task.sleep(for: .seconds(86_400)) }
    }

    private func end() -> Never {
        flush()
        core.celery.close()
        socket.flushStandardOutput()
        socket.exit(0)
    }

    /// The worker gives a child three seconds to end.
    private func flush() {
        let isDone = DispatchSemaphore(value: 0)
        Task.detached { [core] in
            await core.celery.flushTraces(within: .seconds(1))
            isDone.signal()
        }
        let isWritten = DispatchSemaphore(value: 0)
        Task.detached { [core] in
            await core.celery.closeState()
            isWritten.signal()
        }
        isDone.wait()
        _ = isWritten.wait(timeout: .now() + 1)
    }

    private func obey(_ frame: [UInt8]) {
        switch frame.first.flatMap(PoolFrame.Order.init) {
        case .run: start(frame)
        case .cancel: cancel(frame)
        case .die: die(frame)
        case nil:
            core.logger.error(
                """
                received an invalid frame from the worker; check that the worker and its child process use the same \
                build
                """
            )
        }
    }

    private func start(_ frame: [UInt8]) {
        guard let job = PoolJob(frame) else {
            // The worker sees that the child has gone, and what became of the job.
            socket.exit(70)
        }
        do {
            let run = try TaskRun(of: job.batch, lane(job.queue), at: core.context)
            current.withLock { $0 = (job.number, run) }
            let trace = core.runs.isTraced ? job.traceHeaders.context : nil
            threads.run {
                let task = Task.detached(executorPreference: threads) { [self] in
                    let outcome = await ServiceContext.withValue(trace) {
                        await Execution.execute(run, TaskContext(run: run, services: core.services))
                    }
                    answer(job, run, outcome)
                }
                run.belongs(to: task)
            }
        } catch {
            let exception = error as? ExceptionRecord ?? .runtimeError("\(error)")
            socket.send(PoolAnswer(job: job.number, outcome: .failed(exception, traceback: "")).frame)
        }
    }

    /// The queue as this process's settings describe it; the worker may have begun to consume it later.
    private func lane(_ name: String) -> Lane {
        lanes.withLock { lanes in
            if let lane = lanes[name] { return lane }
            let catalogue = core.configuration.catalogue
            let queue = core.configuration.consumedQueues.first { $0.name == name } ?? catalogue.queue(named: name)
            let lane = Lane(index: 0, queue: queue, registry: core.celery.registry, catalogue: catalogue)
            lanes[name] = lane
            return lane
        }
    }

    private func answer(_ job: PoolJob, _ run: TaskRun, _ outcome: Outcome) {
        current.withLock { $0 = nil }
        let state = run.state.withLock {
            ($0.children, $0.hasStoredState, $0.rare.retryArguments, $0.rare.retryHeaders)
        }
        // What the task has printed shall be there when its result is.
        socket.flushStandardOutput()
        var answer = PoolAnswer(job: job.number, outcome: outcome, children: state.0, hasStoredState: state.1)
        (answer.retryArguments, answer.retryHeaders) = (state.2, state.3)
        socket.send(answer.frame)
    }

    private func cancel(_ bytes: [UInt8]) {
        var frame = PoolFrameReader(bytes)
        guard frame.byte() != nil, let job = frame.uint32(), let isShutdown = frame.flag() else { return }
        let run = current.withLock { current in current?.job == job ? current?.run : nil }
        run?.stop(isShutdown ? .shutdown : .softTimeLimit)
    }

    private func die(_ bytes: [UInt8]) {
        var frame = PoolFrameReader(bytes)
        guard frame.byte() != nil, let signal = frame.uint32() else { return }
        socket.dieOf(Int32(truncatingIfNeeded: signal))
    }
}
