import CeleryProtocol
import OrderedCollections

/// Forward execution: steps begin when their dependencies have ended.
extension ProcessMachine {
    /// How deeply subprocesses may be nested. In the first language, recursion was the only way to loop.
    var maxDepth: Int { definition.language == .first ? 100 : 10 }

    mutating func advanceSteps() {
        let isFinishing = state.ending != nil
        // Whether a step and all before it are over. A retry can reopen a step between finished ones.
        var isSettled = [Bool](repeating: true, count: definition.steps.count)
        var open: [(step: StepDefinition, status: JobState.Status)] = []
        var isWhole = true
        for place in definition.graph.order where definition.steps[place].isFinally == isFinishing {
            let status = state.steps[definition.steps[place].name]?.job.status ?? .pending
            let isReady = definition.graph.dependencies[place].allSatisfy { isSettled[$0] }
            isSettled[place] = isReady
            if status == .done || status == .skipped { continue }
            let step = definition.steps[place]
            if status == .failed {
                if isTolerated(step) { continue }
                let job = state[Job(step.name)]
                return failProcess("step \(step.name): \(job.error ?? "failed")", type: job.errorType)
            }
            isSettled[place] = false
            isWhole = false
            if isReady { open.append((step, status)) }
        }
        for (step, status) in open {
            let job = state[Job(step.name)]
            // An earlier step of this pass may have won a race or started another round.
            guard job.status == status else { continue }
            switch status {
            case .pending where job.due ?? 0 <= now: begin(step)
            case .resting where job.due ?? 0 <= now: attempt(step, Job(step.name))
            case .running where step.each != nil: advanceItems(of: step)
            default: break
            }
        }
        if isWhole, !hasOpenFormers { isFinishing ? endFinally() : complete() }
    }

    private mutating func begin(_ step: StepDefinition) {
        let job = Job(step.name)
        if isBypassed(step) { return passOver(job, ProcessEvent.Note.branch) }
        do throws(TemplateError) {
            if let condition = step.condition, !step.filtersItems, try !isTrue(condition, in: Scope(job)) {
                return passOver(job, ProcessEvent.Note.condition)
            }
            if step.each != nil { try open(step) } else { attempt(step, job) }
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// The process continues without the job.
    mutating func passOver(_ job: Job, _ note: String) {
        if job.item == nil, let step = definition[job.step] { leave(step) }
        record(ProcessEvent(.skipped, job, text: note))
        if state.outcome == nil { writeOff(job.item == nil ? state.jobs(of: job.step) : [job]) }
    }

    /// Begins one attempt, unless an earlier one must be compensated first.
    mutating func attempt(_ step: StepDefinition, _ job: Job, item: CeleryValue? = nil) {
        // The values have changed since the attempt in doubt, so the new one would not be a repetition of it.
        if state[job].pins != nil { writeOff([job]) }
        guard !state.formers.hasCurrent(where: { $0.job == job && $0.fate == .unwanted }) else { return }
        do { try launch(step, Scope(job, item: item)) } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    private mutating func launch(_ step: StepDefinition, _ scope: Scope) throws(TemplateError) {
        let job = scope.job ?? Job(step.name)
        let call = nextCall
        let began = ProcessEvent(.began, job, call: call, until: step.within.map { now + $0 })
        switch step.work {
        case .task(let task):
            let order = try order(task, call, within: step.within, in: scope)
            record(began)
            cause(.task(order))
        case .process(let name, let range, let input):
            guard case .map(let input) = try value(of: input, in: scope) else {
                throw TemplateError("the input of a subprocess must be a map")
            }
            guard state.depth < maxDepth else {
                let error = "cannot start \(name): subprocesses can be nested \(maxDepth) deep. Use repeat for loops"
                return fail(job, error, type: ErrorType.depthLimit, isFinal: true)
            }
            record(began)
            cause(.start(call: call, process: name, range, input: input))
        case .approval: record(began)
        case .pause(let span): record(ProcessEvent(.began, job, call: call, until: now + span))
        case .until(let time):
            let time = try moment(try value(of: time, in: scope))
            record(ProcessEvent(.began, job, call: call, until: time))
            if time <= now { succeed(job, .null) }
        case .signal(let name):
            record(began)
            guard let value = state.signals[name]?.first else { return }
            record(ProcessEvent(.received, text: name))
            succeed(job, value)
        case .first:
            guard let winner = winner(of: step.name) else { return passOver(job, ProcessEvent.Note.branch) }
            succeed(job, .string(winner))
        case .fail(let message):
            let value = try value(of: message, in: scope)
            let text = value.stringValue ?? String(decoding: JSONWriter.bytes(value), as: UTF8.self)
            fail(job, text, type: ErrorType.failed, isFinal: true)
        }
    }

    /// Milliseconds since 1970 of a date, or of seconds since then.
    private func moment(_ value: CeleryValue) throws(TemplateError) -> Int {
        if let seconds = value.doubleValue, abs(seconds) < 1e12 { return Int(seconds * 1000) }
        switch value {
        case .string(let text), .datetime(let text), .date(let text):
            if let time = Timestamp(iso: text) { return Int(time.microsecondsSince1970 / 1000) }
        default: break
        }
        throw TemplateError("until must be a date such as 2026-03-01T08:00:00Z, or seconds since 1970")
    }
}
