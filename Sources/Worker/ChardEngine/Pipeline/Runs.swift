import CeleryProtocol
import ChardChildProcesses
import Logging
import Synchronization
import Tracing

/// Tracks the runs that are active, stops them, and cleans up after them.
package final class Runs: EngineComponent {
    package let resources: EngineResources
    package let running = RunningTasks()
    /// Runs that were settled without having ended.
    package let stuck: StuckRuns
    package let totals = WorkerTotals()
    /// Whether the program has a tracer. Without one, runs do no work for traces.
    package let isTraced = !(InstrumentationSystem.instrument is NoOpInstrument)
    let release: HoldReleaser
    let lines: WaitingLines
    let failedMessages: FailedMessageKeeper

    init(_ resources: EngineResources, _ flow: FlowComponents) {
        failedMessages = FailedMessageKeeper(resources: resources, keys: flow.keys)
        self.resources = resources
        release = HoldReleaser(resources, flow)
        lines = flow.lines
        stuck = StuckRuns(logger: resources.context.logger)
    }

    /// Frees the run's slot and holds, whatever its outcome.
    func finish(_ run: TaskRun) {
        // The span ends first, because a stopping worker exports its spans as soon as no run is left.
        if isTraced { run.span?.end() }
        let (hasLentSlot, cleanup, isFinal, record) = run.state.withLock { state in
            state.isSettled = true
            state.handle = nil
            return (
                exchange(&state.hasLentSlot, with: false), state.takeCleanup(), state.isFinal, state.takeRecordName()
            )
        }
        if let record { outbox.append(Outbox.Item(endingRecord: record, of: run.delivery)) }
        if hasLentSlot { pool.takeBackSlot(of: run.delivery.lane) }
        if let cleanup { broker.inBackground(clock) { await cleanup(isFinal) } }
        running.remove(run)
        release.release(run.delivery, run.holds)
    }

    /// Stops the body of a claimed run, and kills its process if it has one.
    func stop(_ run: TaskRun, _ reason: TaskRun.Stop) {
        let hasProcess =
            switch reason {
            case .terminated(let signal): run.terminateProcess(signal: signal)
            case .connectionLost where run.known.rules.isPython: run.terminateProcess(signal: SignalName.terminate)
            default: run.killProcess()
            }
        if !hasProcess { stuck.add(run) }
        run.stop(reason)
    }

    /// Stops a run whose expired lease another worker has taken over. The run stores nothing.
    func loseLease(_ run: TaskRun) {
        guard let hold = run.delivery.hold, hold.isHeld else { return }
        hold.end()
        logger.warning(
            """
            Task \(run.message.label) lost its lease because this worker did not renew it in time; another worker \
            has taken over, so this run is stopped
            """
        )

        guard run.claimSettlement() else { return }
        totals.interrupted.add(1, ordering: .relaxed)
        stop(run, .leaseLost)
        guard run.excludesOthers else { return finish(run) }
        Task(executorPreference: pool.runners) { [self] in
            await waitForCode(of: run)
            finish(run)
        }
    }

    // MARK: Traces

    func beginSpan(of run: TaskRun) {
        let isRecordedByApp = run.known.rules.isPython && python?.pool.isInstrumented.load(ordering: .relaxed) == true
        let span = RunSpan(run, hostname: nodename, isRecordedByApp: isRecordedByApp)
        run.state.withLock { $0.span = span }
    }

    /// Runs `body` within the span of a run, so that what it sends and calls belongs to it.
    func inTrace(of run: TaskRun, _ body: () async -> Void) async {
        guard isTraced, let span = run.span else { return await body() }
        await ServiceContext.withValue(span.context) { await body() }
    }
}

extension TaskRun {
    /// The run's span. Nil if runs are not traced.
    var span: RunSpan? { state.withLock(\.span) }
}
