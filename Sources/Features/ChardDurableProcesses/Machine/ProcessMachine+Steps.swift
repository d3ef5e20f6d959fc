import CeleryProtocol
import OrderedCollections

/// Forward execution: steps begin when their dependencies have ended.
extension ProcessMachine {
    /// How deeply subprocesses may be nested. In the first language, recursion was the only way to loop.
    var maxDepth: Int { definition.language == .first ? 100 : 10 }

    /// The limit on the seconds from 1970 that `until` accepts, so that the milliseconds cannot overflow.
    private static let maxEpochSeconds = 1e12

    /// A step that is not over, and whose dependencies are.
    private struct ReadyStep {
        let step: StepDefinition
        let status: JobState.Status
    }

    /// How far the steps of the current phase have come. That phase is either `finally` or all other steps.
    private enum Progress {
        /// A step has failed, and the process cannot continue without it.
        case failed(step: String)
        case unfinished(ready: [ReadyStep])
        case finished
    }

    /// Begins every step that is ready. Ends the process if all steps are over, or if one has failed.
    mutating func advanceSteps() {
        switch currentProgress() {
        case .failed(let name):
            let job = state[Job(name)]
            failProcess("step \(name): \(job.error ?? "failed")", type: job.errorType)
        case .unfinished(let readySteps):
            for ready in readySteps {
                advance(ready.step, from: ready.status)
            }
        case .finished:
            guard !hasPendingFormerJobs else { return }
            if state.isInFinally {
                endFinally()
            } else {
                complete()
            }
        }
    }

    /// Examines the steps of the current phase, each after its dependencies.
    private func currentProgress() -> Progress {
        // Whether each step still blocks those after it. A retry can reopen a step between finished ones, so a
        // finished step blocks as long as one of its dependencies does.
        var isBlocking = [Bool](repeating: false, count: definition.steps.count)
        var readySteps: [ReadyStep] = []

        for index in definition.graph.order where definition.steps[index].isFinally == state.isInFinally {
            let status = state.steps[definition.steps[index].name]?.job.status ?? .pending
            let isBlocked = definition.graph.dependencies[index].contains { isBlocking[$0] }
            switch status {
            case .done, .skipped:
                isBlocking[index] = isBlocked
            case .failed:
                guard isTolerated(definition.steps[index]) else { return .failed(step: definition.steps[index].name) }
                isBlocking[index] = isBlocked
            case .pending, .running, .resting, .undoing, .undoResting, .undone:
                isBlocking[index] = true
                if !isBlocked { readySteps.append(ReadyStep(step: definition.steps[index], status: status)) }
            }
        }

        // Nothing blocks the first step that is not over, so no step is ready only if all are over.
        return readySteps.isEmpty ? .finished : .unfinished(ready: readySteps)
    }

    /// Begins or continues a step whose dependencies are over, if it still has the given status.
    private mutating func advance(_ step: StepDefinition, from status: JobState.Status) {
        let job = state[Job(step.name)]
        // An earlier step of this pass may have won a race or started another round.
        guard job.status == status else { return }

        let isDue = !job.isDelayed(at: now)
        switch status {
        case .pending where isDue: begin(step)
        case .resting where isDue: attempt(step, Job(step.name))
        case .running where step.each != nil: advanceItems(of: step)
        default: break
        }
    }

    /// Begins a step, or skips it if its branch was not taken or its condition is false.
    private mutating func begin(_ step: StepDefinition) {
        let job = Job(step.name)
        if isBypassed(step) { return markSkipped(job, note: ProcessEvent.Note.branch) }
        do throws(TemplateError) {
            if let condition = step.condition, !step.filtersItems, try !isTrue(condition, in: Scope(job)) {
                return markSkipped(job, note: ProcessEvent.Note.condition)
            }
            if step.each != nil {
                try beginItems(of: step)
            } else {
                attempt(step, job)
            }
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// Skips a job, and compensates what it may have done so far.
    mutating func markSkipped(_ job: Job, note: String) {
        if job.item == nil, let step = definition[job.step] { abandonCalls(of: step) }
        record(ProcessEvent(.skipped, job, text: note))
        if !state.isBeingCompensated { compensateDoubts(of: job.item == nil ? state.jobs(of: job.step) : [job]) }
    }

    /// Begins one attempt, unless an earlier one must be compensated first.
    mutating func attempt(_ step: StepDefinition, _ job: Job, item: CeleryValue? = nil) {
        // With other values, the new attempt would not be a repetition of the one in doubt.
        if state[job].usesOutdatedValues { compensateDoubts(of: [job]) }
        guard !isCompensatingFormerJob(of: job) else { return }
        do {
            try launch(step, in: Scope(job, item: item))
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// Evaluates the step's templates and starts its work.
    private mutating func launch(_ step: StepDefinition, in scope: Scope) throws(TemplateError) {
        let job = scope.job ?? Job(step.name)
        let call = nextCall
        let began = ProcessEvent(.began, job, call: call, until: step.within.map { now + $0 })
        switch step.work {
        case .task(let task):
            let prepared = try stepTask(task, call: call, within: step.within, in: scope)
            record(began)
            emit(.task(prepared))
        case .process(let name, let range, let input):
            guard case .map(let input) = try value(of: input, in: scope) else {
                throw TemplateError("the input of a subprocess must be a map")
            }
            guard state.depth < maxDepth else {
                let error = "cannot start \(name): subprocesses can be nested \(maxDepth) deep. Use repeat for loops"
                return fail(job, error, type: ErrorType.depthLimit, isFinal: true)
            }
            record(began)
            emit(.start(call: call, process: name, range, input: input))
        case .approval: record(began)
        case .pause(let delay): record(ProcessEvent(.began, job, call: call, until: now + delay))
        case .until(let time):
            let time = try epochMilliseconds(of: try value(of: time, in: scope))
            record(ProcessEvent(.began, job, call: call, until: time))
            if time <= now { succeed(job, .null) }
        case .signal(let name):
            record(began)
            guard let value = state.signals[name]?.first else { return }
            record(ProcessEvent(.received, text: name))
            succeed(job, value)
        case .first:
            guard let winner = winner(of: step.name) else { return markSkipped(job, note: ProcessEvent.Note.branch) }
            succeed(job, .string(winner))
        case .fail(let message):
            let value = try value(of: message, in: scope)
            let text = value.stringValue ?? String(decoding: JSONWriter.bytes(value), as: UTF8.self)
            fail(job, text, type: ErrorType.failed, isFinal: true)
        }
    }

    /// Converts a date, or seconds since 1970, to milliseconds since 1970.
    private func epochMilliseconds(of value: CeleryValue) throws(TemplateError) -> Int {
        if let seconds = value.doubleValue, abs(seconds) < Self.maxEpochSeconds { return Int(seconds * 1000) }
        switch value {
        case .string(let text), .datetime(let text), .date(let text):
            if let time = Timestamp(iso: text) { return Int(time.microsecondsSince1970 / 1000) }
        default: break
        }
        throw TemplateError("until must be a date such as 2026-03-01T08:00:00Z, or seconds since 1970")
    }
}
