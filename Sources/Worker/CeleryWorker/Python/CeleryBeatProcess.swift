import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Synchronization
import UnixSignals

/// The Python process of Celery's beat: the one that has imported the app, or with `worker -B` a fork of it.
///
/// Like every process of a `ForkServer`, it is killed when `chard` dies.
package final class CeleryBeatProcess: Sendable {
    /// `Role.BEAT` in `python/chard_worker/_protocol/channel.py`.
    private static let role: UInt32 = 4
    /// How long a shutdown waits for a run that is being sent.
    private static let sendTimeout = Duration.seconds(5)
    private static let sendPollInterval = Duration.milliseconds(5)

    private final class ExitRecord: Sendable {
        let status = Mutex<ExitStatus?>(nil)
    }

    private let fork: Fork
    private let calls: AsyncStream<CeleryValue>
    private let callWriter: AsyncStream<CeleryValue>.Continuation
    private let exitRecord = ExitRecord()

    /// Asks the app's process to start Celery's beat.
    package init(_ loader: PythonLoader) throws {
        let (calls, callWriter) = AsyncStream<CeleryValue>.makeStream()
        self.calls = calls
        self.callWriter = callWriter
        let callbacks = ForkServer.Callbacks(
            onFrame: { callWriter.yield((try? JSONParser.parse($0)) ?? .null) },
            onEnd: { [exitRecord] end in
                let status: ExitStatus = if case .ended(let status) = end { status } else { .code(1) }
                exitRecord.status.withLock { $0 = status }
                callWriter.finish()
            }
        )
        fork = try loader.server.fork(Self.role, callbacks)
    }

    /// Nil until the process has exited.
    package var exitStatus: ExitStatus? { exitRecord.status.withLock { $0 } }

    /// Answers the process until it has exited.
    func serve(_ beat: CeleryBeat) async {
        await beat.serve(calls) { [fork] value in
            if let frame = FrameReader.frame(JSONWriter.bytes(value)) { fork.send(frame) }
        }
    }

    /// Kills the process, and makes `serve` return.
    func kill() {
        fork.kill()
        callWriter.finish()
    }

    /// Runs the process of `chard beat` until it exits. Cancellation sends it TERM, and other signals are passed on.
    package func run(under beat: CeleryBeat) async {
        let signals = await UnixSignalsSequence(trapping: .sighup, .sigquit, .sigusr1, .sigusr2)
        let forwarding = Task { [fork] in for await signal in signals { fork.kill(signal.rawValue) } }
        defer { forwarding.cancel() }

        // The lock is held until the scheduler has stored its state, so serving is not cancelled.
        let serving = Task { await serve(beat) }
        await withTaskCancellationHandler {
            await serving.value
        } onCancel: {
            Task { await self.stop(beat) }
        }
    }

    private func stop(_ beat: CeleryBeat) async {
        let deadline = ContinuousClock.now + Self.sendTimeout
        while beat.isSending, ContinuousClock.now < deadline { try? await Task.sleep(for: Self.sendPollInterval) }
        fork.kill(UnixSignal.sigterm.rawValue)
        // A process that has not installed its handler yet ignores the signal, and exits at its first call.
        fork.close()
    }
}
