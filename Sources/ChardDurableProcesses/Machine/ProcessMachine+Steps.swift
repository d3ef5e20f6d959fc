import CeleryProtocol
import OrderedCollections

/// The way forward: steps whose turn has come begin.
extension ProcessMachine {
    mutating func advanceSteps() {
        var isWhole = true
        for step in definition.steps {
            let job = state.steps[step.name]?.job ?? JobState()
            switch job.status {
            case .done, .skipped: continue
            case .failed where step.isOptional: continue
            case .failed: return give(up: step, job.error ?? "failed")
            case .pending: if step.after.allSatisfy(isOver), !isUndecided(step) { begin(step) }
            case .resting: if job.due ?? 0 <= now { attempt(step, Job(step.name)) }
            case .running: if case .map = step.work { advanceItems(of: step) }
            default: break
            }
            isWhole = false
        }
        if isWhole { complete() }
    }

    /// Whether it comes after a decision that is still to be taken. Steps between may be over when that is asked for again.
    private func isUndecided(_ step: StepDefinition) -> Bool {
        let open = Set(definition.steps.filter { $0.isApproval && !isOver($0.name) }.map(\.name))
        return !open.isEmpty && !open.contains(step.name) && definition.following(open).contains(step.name)
    }

    private func isOver(_ name: String) -> Bool {
        switch state.steps[name]?.job.status {
        case .done, .skipped: true
        case .failed: definition[name]?.isOptional ?? false
        default: false
        }
    }

    private mutating func give(up step: StepDefinition, _ error: String) {
        let reason = "step \(step.name): \(error)"
        guard definition.onFailure == .undo else {
            record(ProcessEvent(.stuck, text: reason))
            return cause(.alert(reason))
        }
        beginUndoing(.failed, reason)
    }

    private mutating func complete() {
        do {
            finish(.completed, output: try definition.output.map { try value(of: $0) } ?? .null)
        } catch {
            // Nothing is wrong with what was done; whoever reads the output is told.
            finish(.completed, reason: "the output has no value: \(error)")
        }
    }

    // MARK: Beginning

    private mutating func begin(_ step: StepDefinition) {
        let job = Job(step.name)
        do throws(TemplateError) {
            if let condition = step.condition,
                try !condition.isTrue({ path throws(TemplateError) in try value(of: path) })
            {
                return record(ProcessEvent(.skipped, job))
            }
            guard case .map(_, let list, _) = step.work else { return attempt(step, job) }
            guard case .array(let items) = try value(of: list) else { throw TemplateError("each must be a list") }
            guard items.count <= Self.maxItems else {
                throw TemplateError("each has \(items.count) items, and \(Self.maxItems) are the most")
            }
            if items.isEmpty { return record(ProcessEvent(.ended, job, value: [])) }
            record(ProcessEvent(.opened, job, value: .int(items.count)))
        } catch {
            fail(job, error.description, isFinal: true)
        }
    }

    /// Begins one try.
    private mutating func attempt(_ step: StepDefinition, _ job: Job, item: CeleryValue? = nil) {
        let call = nextCall
        let limit = step.within.map { now + $0 }
        do throws(TemplateError) {
            switch step.work {
            case .task(let task), .map(let task, _, _):
                let order = try order(task, job, call, item: item, within: step.within)
                record(ProcessEvent(.began, job, call: call, until: limit))
                cause(.task(order))
            case .approval: record(ProcessEvent(.began, job, call: call, until: limit))
            case .pause(let span): record(ProcessEvent(.began, job, call: call, until: now + span))
            case .until(let time): record(ProcessEvent(.began, job, call: call, until: try moment(try value(of: time))))
            case .signal(let name):
                record(ProcessEvent(.began, job, call: call, until: limit))
                guard let value = state.signals[name]?.first else { return }
                record(ProcessEvent(.received, text: name))
                record(ProcessEvent(.ended, job, value: value))
            case .process(let name, let range, let input):
                guard case .map(let input) = try value(of: input) else {
                    throw TemplateError("the input of a process must be a map")
                }
                record(ProcessEvent(.began, job, call: call, until: limit))
                cause(.start(call: call, process: name, range, input: input))
            }
        } catch {
            fail(job, error.description, isFinal: true)
        }
        // A time that has passed already.
        if let due = state[job].due, due <= now, state[job].status == .running { record(ProcessEvent(.ended, job)) }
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

    // MARK: Lists

    private mutating func advanceItems(of step: StepDefinition) {
        guard case .map(_, let list, let atOnce) = step.work, let items = state.steps[step.name]?.items else { return }
        var (running, open) = (0, 0)
        var waiting: [Int] = []
        for (index, item) in items.enumerated() {
            switch item.status {
            case .running: running += 1
            case .pending: waiting.append(index)
            case .resting: if item.due ?? 0 <= now { waiting.append(index) } else { open += 1 }
            case .failed where !step.isOptional:
                return record(ProcessEvent(.failed, Job(step.name), text: "item \(index): \(item.error ?? "failed")"))
            default: break
            }
        }
        if running + open + waiting.count == 0 { return record(ProcessEvent(.ended, Job(step.name))) }
        let free = min((atOnce ?? .max) - running, waiting.count)
        guard free > 0, case .array(let values) = (try? value(of: list)) ?? .null else { return }
        for index in waiting.prefix(free) where values.indices.contains(index) {
            attempt(step, Job(step.name, item: index), item: values[index])
        }
    }
}
