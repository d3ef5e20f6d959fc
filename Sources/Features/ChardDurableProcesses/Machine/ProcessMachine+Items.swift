import CeleryProtocol
import OrderedCollections

/// Steps with `each`.
extension ProcessMachine {
    /// Evaluates the step's list, and creates a job for each item.
    mutating func beginItems(of step: StepDefinition) throws(TemplateError) {
        let job = Job(step.name)
        let values = try evaluatedList(of: step)
        if let earlier = state.steps[step.name]?.list, value(earlier) != .array(values) {
            replaceList(of: step, with: values)
        }
        // The step begins once the items that were removed from the list are compensated.
        let isCompensatingItems = state.formerJobs.hasActive { $0.job.step == step.name && $0.fate == .unwanted }
        guard !isCompensatingItems else { return }

        if values.isEmpty { return succeed(job, []) }
        if state.steps[step.name]?.list == nil { record(ProcessEvent(.listed, job, value: .array(values))) }
        record(ProcessEvent(.opened, job, value: .int(values.count)))
    }

    /// Adapts a step to a list that a retry has changed. Items that it still has are not repeated, wherever they are
    /// now.
    private mutating func replaceList(of step: StepDefinition, with values: [CeleryValue]) {
        let origins = origins(of: values, in: step)
        let kept = Set(origins.compactMap(\.self).map { Job(step.name, item: $0) })
        let dropped = state.jobs(of: step.name).filter { !kept.contains($0) }
        for item in dropped where state[item].status == .running { abandon(item, "no longer in the list") }
        retire(dropped, as: .unwanted)

        let oldIndexes = origins.map { origin in origin.map(CeleryValue.int) ?? .null }
        record(ProcessEvent(.reset, Job(step.name), value: .array(oldIndexes)))
    }

    /// For each value of a new list, the index of an equal item that is done or running.
    func origins(of values: [CeleryValue], in step: StepDefinition) -> [Int?] {
        var unmatched: [CeleryValue: [Int]] = [:]
        for (index, value) in list(of: step).enumerated().reversed() where state[Job(step.name, item: index)].isKept {
            unmatched[value, default: []].append(index)
        }
        return values.map { unmatched[$0]?.popLast() }
    }

    /// The list of `each`, with the process's current values. Null counts as an empty list.
    func evaluatedList(of step: StepDefinition) throws(TemplateError) -> [CeleryValue] {
        let list = try value(of: step.each?.list ?? .constant(.null), in: Scope(Job(step.name)))
        guard let values = list.isNull ? [] : list.arrayValue else {
            throw TemplateError("each must be a list, not a value of type \(list.pythonTypeName)")
        }
        guard values.count <= Self.maxItems else {
            throw TemplateError(
                "each has \(values.count) items, and the limit is \(Self.maxItems). Split the list over subprocesses"
            )
        }
        return values
    }

    /// The list that the step began with. It is evaluated again for a process in storage format 2, which did not store
    /// it.
    func list(of step: StepDefinition) -> [CeleryValue] {
        if let stored = state.steps[step.name]?.list { return value(stored).arrayValue ?? [] }
        return (try? evaluatedList(of: step)) ?? []
    }

    /// The value of the job's item, or nil if the job is not an item.
    func item(of job: Job) -> CeleryValue? {
        guard let index = job.item, let values = definition[job.step].map(list) else { return nil }
        return values.indices.contains(index) ? values[index] : nil
    }

    /// Ends the step if its items are over, and otherwise begins as many items as `at_once` allows.
    mutating func advanceItems(of step: StepDefinition) {
        guard let summary = state.steps[step.name]?.items.summary else { return }
        if summary.failed > 0, !step.isOptional {
            // A handler must not start while items are still running.
            if step.catches.isEmpty || summary.running == 0 { failItems(of: step) }
            return
        }

        if summary.running + summary.waiting == 0 {
            if summary.failed > 0, summary.done == 0 { return failItems(of: step) }
            let count = state.steps[step.name]?.items.count ?? 0
            let note = summary.failed == 0 ? nil : "\(summary.failed) of \(count) items failed"
            return succeed(Job(step.name), .null, note: note)
        }

        beginWaitingItems(of: step, running: summary.running, waiting: summary.waiting)
    }

    /// Begins the items that are ready or due for a retry, as far as `at_once` allows.
    private mutating func beginWaitingItems(of step: StepDefinition, running: Int, waiting: Int) {
        let freeSlots = (step.each?.atOnce ?? .max) - running
        guard freeSlots > 0, waiting > 0 else { return }
        let now = now
        let next = state.steps[step.name]?.items.search(limit: freeSlots) { $0.ready > 0 || $0.restart <= now } ?? []
        let values = next.isEmpty ? [] : list(of: step)
        for index in next where values.indices.contains(index) {
            begin(Job(step.name, item: index), of: step, item: values[index])
        }
    }

    /// Begins an item, or skips it if `when` filters it out.
    private mutating func begin(_ job: Job, of step: StepDefinition, item: CeleryValue) {
        do throws(TemplateError) {
            if try isFilteredOut(job, of: step, item: item) {
                return markSkipped(job, note: ProcessEvent.Note.condition)
            }
            attempt(step, job, item: item)
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// Whether `when` excludes an item. It is evaluated only before the item's first attempt.
    private func isFilteredOut(_ job: Job, of step: StepDefinition, item: CeleryValue) throws(TemplateError) -> Bool {
        guard step.filtersItems, state[job].status == .pending, let condition = step.condition else { return false }
        return try !isTrue(condition, in: Scope(job, item: item))
    }

    /// Fails the step with the error of its first failed item.
    private mutating func failItems(of step: StepDefinition) {
        guard let index = state.steps[step.name]?.items.search(limit: 1, where: { $0.failed > 0 }).first else { return }
        let item = state[Job(step.name, item: index)]
        fail(Job(step.name), "item \(index): \(item.error ?? "failed")", type: item.errorType, isFinal: true)
    }
}
