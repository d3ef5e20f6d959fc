import ChardDurableProcesses
import ChardHistory
import ChardMonitorModel
import ProcessEngine

/// The steps of a durable process as the rows of a timeline.
///
/// The process records when it sent a task and when the task ended. The start time comes from the task's events.
struct ProcessSteps {
    /// What an attempt does, which decides its link and its bar.
    private enum Activity {
        case task
        case subprocess
        /// A compensation for which the step defines no task.
        case otherCompensation
        /// The attempt runs no code, but waits, for example for a signal.
        case waiting

        init(of run: StepReport.Attempt, in step: StepDefinition) {
            self = run.isCompensation ? Activity(compensating: step) : Activity(running: step)
        }

        init(running step: StepDefinition) {
            switch step.kind {
            case "task", "map": self = .task
            case "process": self = .subprocess
            default: self = .waiting
            }
        }

        private init(compensating step: StepDefinition) {
            self = step.undo == nil ? .otherCompensation : .task
        }
    }

    private let definition: ProcessDefinition
    private let outline: WorkflowOutline
    private let tasks: [String: TaskRecord]
    private let now: Double
    private let state: (TaskRecord) -> RunState

    /// Larger definitions are shown without the roles of their steps, because finding one role examines all other
    /// steps.
    private static let maxStepsWithRoles = 200
    private static let maxErrorLength = 300

    init(
        _ definition: ProcessDefinition,
        tasks outline: WorkflowOutline,
        now: Double,
        state: @escaping (TaskRecord) -> RunState
    ) {
        self.definition = definition
        self.outline = outline
        self.now = now
        self.state = state
        tasks = Dictionary(outline.tasks.map { ($0.id, $0) }) { _, last in last }
    }

    /// The row of one step. Its attempts are child rows if there are several.
    func step(_ report: StepReport) -> RunStep {
        let job = report.state.job
        let runs = rows(report)
        let showsRoles = definition.steps.count <= Self.maxStepsWithRoles
        let roles = showsRoles ? ProcessText.roles(of: report.definition, in: definition) : []
        var step = RunStep(
            key: report.name,
            name: report.name,
            detail: ([ProcessText.text(report.definition)] + roles + report.remarks).joined(separator: " · "),
            state: ProcessFormat.state(job.status),
            spans: runs.flatMap(\.spans),
            childNoun: "attempts",
            isParallel: report.definition.each != nil
        )
        if runs.count > 1 || step.isParallel { step.children = runs }
        guard !step.isParallel else { return step }

        step.target = report.runs.lastIndex { !$0.isCompensation }.flatMap { runs[$0].target }
        if job.status == .running, let last = runs.last { step.state = last.state }
        step.spans += delays(between: runs, of: report)
        return step
    }

    /// The delays after the attempts that did not succeed, until the next attempt or until now.
    private func delays(between runs: [RunStep], of report: StepReport) -> [RunSpan] {
        let ends = runs.compactMap { $0.spans.last?.to }
        let starts = runs.dropFirst().compactMap(\.start) + (report.state.job.status == .resting ? [now] : [])
        var delays: [RunSpan] = []
        for (index, (end, start)) in zip(ends, starts).enumerated() where report.runs[index].outcome != .succeeded {
            if start > end { delays.append(RunSpan(.waiting, end, start)) }
        }
        return delays
    }

    /// One row for each attempt and each compensation of a step.
    private func rows(_ report: StepReport) -> [RunStep] {
        // Attempts are numbered separately for each item of a step that maps over a list.
        var totals: [Int?: Int] = [:]
        for run in report.runs where !run.isCompensation { totals[run.job.item, default: 0] += 1 }

        var numbers: [Int?: Int] = [:]
        return report.runs.map { run in
            if !run.isCompensation { numbers[run.job.item, default: 0] += 1 }
            return row(run, of: report, number: numbers[run.job.item] ?? 0, total: totals[run.job.item] ?? 0)
        }
    }

    private func row(_ run: StepReport.Attempt, of report: StepReport, number: Int, total: Int) -> RunStep {
        let isRetried = !run.isCompensation && number < total && run.outcome == .failed
        let label: String? =
            if run.isCompensation {
                "compensation"
            } else if total > 1 || run.job.item == nil {
                "attempt \(number)"
            } else {
                nil
            }
        let item = run.job.item.map { "\(report.name)[\($0)]" }

        // The task that starts a subprocess has its ID, but not its times.
        let task = tasks[run.id].flatMap { $0.standsForProcess ? nil : $0 }
        let activity = Activity(of: run, in: report.definition)

        var row = RunStep(
            key: run.id,
            name: [item, label].compactMap { $0 }.joined(separator: ", "),
            detail: run.error.map { Format.short($0, Self.maxErrorLength) } ?? "",
            state: state(of: run, task: task, step: report.definition, isRetried: isRetried),
            spans: spans(of: run, task: task, activity: activity, isRetried: isRetried)
        )
        switch activity {
        case .task: row.target = (folder: "/tasks/", id: run.id)
        case .subprocess: row.target = (folder: "/processes/", id: run.id)
        case .otherCompensation, .waiting: break
        }
        return row
    }

    private func state(
        of run: StepReport.Attempt,
        task: TaskRecord?,
        step: StepDefinition,
        isRetried: Bool
    ) -> RunState {
        switch run.outcome {
        case .succeeded where run.isCompensated: return RunState("compensated", "revoked", .finished)
        case .succeeded: return RunState(run.text, "succeeded", .finished)
        case .failed: return isRetried ? RunState("retried", "retry", .finished) : RunState(run.text, "failed", .failed)
        case .inDoubt where Activity(running: step) == .waiting: return RunState("skipped", "off", .finished)
        case .inDoubt, .late: return RunState(run.text, "warning", .failed)
        case .running where run.ended != nil: return RunState("not awaited", "off", .finished)
        case .running: return state(ofUnfinished: run, task: task, step: step)
        }
    }

    private func state(ofUnfinished run: StepReport.Attempt, task: TaskRecord?, step: StepDefinition) -> RunState {
        if let task, !task.isEnded { return state(task) }
        guard task == nil, !run.isCompensation else { return RunState("running", "running", .unfinished) }
        return switch step.work {
        case .approval: ProcessFormat.needsApproval
        case .pause, .until: RunState("waiting", "scheduled", .unfinished)
        case .signal, .first: RunState("waiting", "waiting", .unfinished)
        // Without an event, the task can be queued or running.
        case .task: RunState("sent", "queued", .unfinished)
        case .process, .fail: RunState("running", "running", .unfinished)
        }
    }

    /// The parts of an attempt's bar. They come from its task's events if there are any.
    private func spans(
        of run: StepReport.Attempt,
        task: TaskRecord?,
        activity: Activity,
        isRetried: Bool
    ) -> [RunSpan] {
        let began = Double(run.began) / 1000
        let ended = run.ended.map { Double($0) / 1000 } ?? now
        let kind: RunSpan.Kind =
            switch run.outcome {
            case .running: run.ended == nil ? .running : .stopped
            case .succeeded: run.isCompensation ? .compensation : .succeeded
            case .failed: isRetried ? .retried : .failed
            case .inDoubt, .late: .stopped
            }

        if activity == .waiting { return [RunSpan(.waiting, began, ended)] }

        var attempts = task.map(outline.attempts) ?? []
        guard !attempts.isEmpty else {
            let mayBeQueued = activity == .task && run.outcome == .running
            return [RunSpan(mayBeQueued ? .waiting : kind, began, ended)]
        }

        attempts[0].queued = began
        attempts[0].omitsBroker = false
        var spans = attempts.flatMap { $0.spans(now: ended) }
        if run.ended != nil, let last = spans.last, last.kind != .waiting { spans[spans.count - 1].kind = kind }
        return spans
    }
}
