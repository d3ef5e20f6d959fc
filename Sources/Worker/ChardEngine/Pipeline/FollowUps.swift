import CeleryProtocol
import Logging

/// The first step of a settlement: publishes what a run triggers, and waits for the broker's confirms.
final class FollowUps: EngineComponent {
    /// A shorter pause of a throttle is not logged.
    private static let minLoggedPause = Duration.seconds(60)

    private let services: TaskServices
    private let runners: TaskRunners
    private let postponement: Postponement
    var resources: EngineResources { services.resources }
    private var starts: StartCounter { StartCounter(context: context) }

    init(_ services: TaskServices, _ runners: TaskRunners, _ postponement: Postponement) {
        self.services = services
        self.runners = runners
        self.postponement = postponement
    }

    /// Publishes callbacks, the rest of a chain or a replacement, unless the task's runner does that itself. Both can
    /// change the outcome.
    ///
    /// - Returns: The final report and its plan, or nil if the message was requeued meanwhile.
    func publishCanvas(after ending: RunReport, of run: TaskRun) async -> (RunReport, SettlementPlan)? {
        var report = ending
        if report.record == nil, let runner = runners.other(for: run.known) {
            guard let recorded = await runner.record(report.outcome, of: run) else { return nil }
            report = recorded
        }
        guard report.record == nil else {
            if report.outcome.retryDelay != nil {
                await pool.runners.uncancelled { await self.starts.markRetried(run) }
            }
            return (report, SettlementPlan(report, of: run, broker: celery.broker.capabilities))
        }

        let (outcome, causes) = services.workflow.withLinks(report.outcome, run)
        report.outcome = outcome
        guard !causes.isEmpty else { return (report, SettlementPlan(report, of: run)) }
        switch await pool.runners.uncancelled({ await self.services.workflow.publish(causes, of: run) }) {
        case .confirmed: return (report, SettlementPlan(report, of: run, causes: causes))
        case .givenBack: return nil
        case .impossible(let exception):
            report.outcome = .failed(exception, traceback: exception.traceback(of: run))
            return (report, SettlementPlan(report, of: run))
        }
    }

    /// Pauses the throttle key of a task that has raised `Throttled`, and the task itself if it waits in place.
    func pauseThrottle(of run: TaskRun, for time: Duration) async {
        let throttle = run.holds?.current.throttle
        let scopes = [throttle, run.waitsInPlace(resources) ? KeyedLine.delay(ofTask: run.message.id) : nil]
        guard let store = celery.holdStore else { return }
        if let scope = throttle, time >= Self.minLoggedPause {
            logger.notice(
                "Task \(run.message.label) pauses its key of the throttle \(scope.name) for \(time.settingText)"
            )
        }

        await pool.runners.uncancelled {
            for case let scope? in scopes {
                await self.retrier.briefly("pausing the throttle of \(run.message.label)") {
                    try await store.pauseThrottle(scope, for: time)
                    try await store.notePause(of: scope, by: run.message.task, for: time)
                }
            }
        }
    }

    /// Publishes the retry or the dead letter that a plan has.
    func publishRetryOrDeadLetter(_ plan: SettlementPlan, of run: TaskRun) async -> Retrier.End {
        // After an early acknowledgement, only this worker has the message.
        let isOnlyCopy = plan.answer == .none
        switch plan.publication {
        case .none, .canvas: return .done
        case .deadLetter(let reason, let text):
            let isMoved = await pool.runners.uncancelled {
                await DeadLetters(resources: self.resources).move(run.delivery, reason, text, isOnlyCopy: isOnlyCopy)
            }
            return isMoved ? .done : .requeued
        case .retry(let delay):
            return await pool.runners.uncancelled {
                let end = await self.postponement.sendRetry(of: run, after: delay, isOnlyCopy: isOnlyCopy)
                if case .done = end { await self.starts.markRetried(run) }
                return end
            }
        }
    }
}

extension SettlementPlan {
    /// Plans the settlement of a run from its report and its queue's rules.
    init(_ report: RunReport, of run: TaskRun, broker: BrokerCapabilities = [], causes: [CanvasPlan] = []) {
        let delivery = run.known.rules.delivery
        let keepsRejected = run.delivery.lane.queue.deadLetter
        if let record = report.record {
            self.init(report.outcome, record, delivery: delivery, keepsRejected: keepsRejected)
            if record.deadLetter != nil, broker.contains(.deadLetterExchanges) {
                useDeadLetterExchange(of: run.delivery)
            }
        } else {
            self.init(
                report.outcome,
                delivery: delivery,
                ignoresResult: run.ignoresResult,
                keepsRejected: keepsRejected,
                isInWorkflow: run.message.body.hasEmbed,
                causes: causes
            )
        }
    }
}
