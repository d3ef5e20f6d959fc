import CeleryProtocol
import OrderedCollections

/// Forward execution: steps begin when their dependencies have ended.
extension ProcessMachine {
    /// How deeply subprocesses may be nested. In the first language, recursion was the only way to loop.
    var maxDepth: Int { definition.language == .first ? 100 : 10 }

    /// Begins every step that is ready. Ends the process if all steps are over, or if one has failed.
    mutating func advanceSteps() {
        let isFinishing = state.ending != nil
        // For each step, whether it and all steps before it are over. A retry can reopen a step between finished ones.
        var isSettled = [Bool](repeating: true, count: definition.steps.count)
        var readySteps: [(step: StepDefinition, status: JobState.Status)] = []
        var areAllOver = true
        for index in definition.graph.order where definition.steps[index].isFinally == isFinishing {
            let status = state.steps[definition.steps[index].name]?.job.status ?? .pending
            let isReady = definition.graph.dependencies[index].allSatisfy { isSettled[$0] }
            isSettled[index] = isReady
            if status == .done || status == .skipped { continue }

            let step = definition.steps[index]
            if status == .failed {
                if isTolerated(step) { continue }
                let job = state[Job(step.name)]
                return failProcess("step \(step.name): \(job.error ?? "failed")", type: job.errorType)
            }
            isSettled[index] = false
            areAllOver = false
            if isReady { readySteps.append((step, status)) }
        }

        for (step, status) in readySteps {
            advance(step, from: status)
        }

        guard areAllOver, !hasOpenFormers else { return }
        if isFinishing {
            endFinally()
        } else {
            complete()
        }
    }

    /// Begins or continues a step whose dependencies are over, if it still has the given status.
    private mutating func advance(_ step: StepDefinition, from status: JobState.Status) {
        let job = state[Job(step.name)]
        // An earlier step of this pass may have won a race or started another round.
        guard job.status == status else { return }

        let isDue = (job.due ?? 0) <= now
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
        if isBypassed(step) { return markSkipped(job, ProcessEvent.Note.branch) }
        do throws(TemplateError) {
            if let condition = step.condition, !step.filtersItems, try !isTrue(condition, in: Scope(job)) {
                return markSkipped(job, ProcessEvent.Note.condition)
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
    mutating func markSkipped(_ job: Job, _ note: String) {
        if job.item == nil, let step = definition[job.step] { abandonCalls(of: step) }
        record(ProcessEvent(.skipped, job, text: note))
        if state.outcome == nil { writeOff(job.item == nil ? state.jobs(of: job.step) : [job]) }
    }

    /// Begins one attempt, unless an earlier one must be compensated first.
    mutating func attempt(_ step: StepDefinition, _ job: Job, item: CeleryValue? = nil) {
        // The values have changed since the attempt in doubt, so the new one would not be a repetition of it.
        if state[job].pins != nil { writeOff([job]) }
        guard !isCompensatingFormer(of: job) else { return }
        do {
            try launch(step, Scope(job, item: item))
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// Evaluates the step's templates and starts its work.
    private mutating func launch(_ step: StepDefinition, _ scope: Scope) throws(TemplateError) {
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
            let time = try milliseconds(try value(of: time, in: scope))
            record(ProcessEvent(.began, job, call: call, until: time))
            if time <= now { succeed(job, .null) }
        case .signal(let name):
            record(began)
            guard let value = state.signals[name]?.first else { return }
            record(ProcessEvent(.received, text: name))
            succeed(job, value)
        case .first:
            guard let winner = winner(of: step.name) else { return markSkipped(job, ProcessEvent.Note.branch) }
            succeed(job, .string(winner))
        case .fail(let message):
            let value = try value(of: message, in: scope)
            let text = value.stringValue ?? String(decoding: JSONWriter.bytes(value), as: UTF8.self)
            fail(job, text, type: ErrorType.failed, isFinal: true)
        }
    }

    /// Converts a date, or seconds since 1970, to milliseconds since 1970.
    private func milliseconds(_ value: CeleryValue) throws(TemplateError) -> Int {
        if let seconds = value.doubleValue, abs(seconds) < 1e12 { return Int(seconds * 1000) }
        switch value {
        case .string(let text), .datetime(let text), .date(let text):
            if let time = Timestamp(iso: text) { return Int(time.microsecondsSince1970 / 1000) }
        default: break
        }
        throw TemplateError("until must be a date such as 2026-03-01T08:00:00Z, or seconds since 1970")
    }
}
