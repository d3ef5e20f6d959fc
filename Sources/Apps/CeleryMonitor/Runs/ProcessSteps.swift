import ChardDurableProcesses
import ChardHistory
import ChardMonitorModel
import ProcessEngine

/// The steps of a durable process as the rows of a timeline.
///
/// The process records when it sent a task and when the task ended. The start time comes from the task's events.
struct ProcessSteps {
    private let definition: ProcessDefinition
    private let outline: WorkflowOutline
    private let tasks: [String: TaskRecord]
    private let now: Double
    private let state: (TaskRecord) -> RunState

    /// Finding a step's role in branches examines all other steps.
    private static let maxStepsWithRoles = 200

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
        tasks = Dictionary(outline.tasks.map { ($0.id, $0) }) { $1 }
    }

    func step(_ report: StepReport) -> RunStep {
        let job = report.state.job
        let runs = rows(report)
        let roles =
            definition.steps.count > Self.maxStepsWithRoles
            ? [] : ProcessText.roles(of: report.definition, in: definition)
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
        // The delays between the attempts, and before the next one.
        let ends = runs.compactMap { $0.spans.last?.to }
        let starts = runs.dropFirst().compactMap(\.start) + (job.status == .resting ? [now] : [])
        for (place, (end, start)) in zip(ends, starts).enumerated() where report.runs[place].outcome != .succeeded {
            if start > end { step.spans.append(RunSpan(.waiting, end, start)) }
        }
        return step
    }

    private func rows(_ report: StepReport) -> [RunStep] {
        var totals: [Int?: Int] = [:]
        for run in report.runs where !run.isCompensation { totals[run.job.item, default: 0] += 1 }
        var numbers: [Int?: Int] = [:]
        return report.runs.map { run in
            if !run.isCompensation { numbers[run.job.item, default: 0] += 1 }
            let number = numbers[run.job.item] ?? 0
            let total = totals[run.job.item] ?? 0
            let isRetried = !run.isCompensation && number < total && run.outcome == .failed
            let label =
                run.isCompensation ? "compensation" : total > 1 || run.job.item == nil ? "attempt \(number)" : nil
            // The task that starts a subprocess has its ID, but not its times.
            let task = tasks[run.id].flatMap { $0.standsForProcess ? nil : $0 }
            let isTask =
                run.isCompensation ? report.definition.undo != nil : ["task", "map"].contains(report.definition.kind)
            let isProcess = !run.isCompensation && report.definition.kind == "process"
            return RunStep(
                key: run.id,
                name: [run.job.item.map { "\(report.name)[\($0)]" }, label].compactMap { $0 }.joined(separator: ", "),
                detail: run.error.map { Format.short($0, 300) } ?? "",
                state: state(run, task, report.definition, isRetried: isRetried),
                spans: spans(run, task, isWork: isTask || isProcess || run.isCompensation, isTask, isRetried),
                target: isTask ? ("/tasks/", run.id) : isProcess ? ("/processes/", run.id) : nil
            )
        }
    }

    private func state(
        _ run: StepReport.Attempt,
        _ task: TaskRecord?,
        _ step: StepDefinition,
        isRetried: Bool
    )
        -> RunState
    {
        switch run.outcome {
        case .succeeded where run.isCompensated: return RunState("compensated", "revoked", .finished)
        case .succeeded: return RunState(run.text, "succeeded", .finished)
        case .failed: return isRetried ? RunState("retried", "retry", .finished) : RunState(run.text, "failed", .failed)
        case .inDoubt where !["task", "map", "process"].contains(step.kind):
            return RunState("skipped", "off", .finished)
        case .inDoubt, .late: return RunState(run.text, "warning", .failed)
        case .running where run.ended != nil: return RunState("not awaited", "off", .finished)
        case .running: break
        }
        if let task, !task.isEnded { return state(task) }
        guard task == nil, !run.isCompensation else { return RunState("running", "running", .unfinished) }
        return switch step.work {
        case .approval: ProcessFormat.needsApproval
        case .pause, .until: RunState("waiting", "scheduled", .unfinished)
        case .signal, .first: RunState("waiting", "waiting", .unfinished)
        // Without an event it can be queued or running.
        case .task: RunState("sent", "queued", .unfinished)
        case .process, .fail: RunState("running", "running", .unfinished)
        }
    }

    private func spans(
        _ run: StepReport.Attempt,
        _ task: TaskRecord?,
        isWork: Bool,
        _ isTask: Bool,
        _ isRetried: Bool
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
        var attempts = task.map(outline.attempts) ?? []
        guard isWork, !attempts.isEmpty else {
            let isWaiting = !isWork || isTask && run.outcome == .running
            return [RunSpan(isWaiting ? .waiting : kind, began, ended)]
        }
        attempts[0].queued = began
        attempts[0].omitsBroker = false
        var spans = attempts.flatMap { $0.spans(now: ended) }
        if run.ended != nil, spans.last?.kind != .waiting, !spans.isEmpty { spans[spans.count - 1].kind = kind }
        return spans
    }
}
