import CeleryProtocol
import OrderedCollections

/// Steps with `each`.
extension ProcessMachine {
    mutating func open(_ step: StepDefinition) throws(TemplateError) {
        let job = Job(step.name)
        let values = try evaluatedList(of: step)
        if let earlier = state.steps[step.name]?.list, value(earlier) != .array(values) {
            // A retry has changed the list. Items that it still has are not repeated, wherever they are now.
            let origins = origins(of: values, in: step)
            let kept = Set(origins.compactMap(\.self))
            let dropped = state.jobs(of: step.name).filter { !kept.contains($0.item ?? -1) }
            for item in dropped where state[item].status == .running { abandon(item, "no longer in the list") }
            retire(dropped, as: .unwanted)
            record(ProcessEvent(.reset, job, value: .array(origins.map { $0.map(CeleryValue.int) ?? .null })))
        }
        guard !state.formers.hasCurrent(where: { $0.job.step == step.name && $0.fate == .unwanted }) else {
            return
        }
        if values.isEmpty { return succeed(job, []) }
        if state.steps[step.name]?.list == nil { record(ProcessEvent(.listed, job, value: .array(values))) }
        record(ProcessEvent(.opened, job, value: .int(values.count)))
    }

    /// For each value of a new list, the index of an equal item that is done or running.
    func origins(of values: [CeleryValue], in step: StepDefinition) -> [Int?] {
        var free: [CeleryValue: [Int]] = [:]
        for (index, value) in list(of: step).enumerated().reversed() where state[Job(step.name, item: index)].isKept {
            free[value, default: []].append(index)
        }
        return values.map { free[$0]?.popLast() }
    }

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

    /// The list that the step began with. Format 2 did not store it.
    func list(of step: StepDefinition) -> [CeleryValue] {
        state.steps[step.name]?.list.map { value($0).arrayValue ?? [] } ?? (try? evaluatedList(of: step)) ?? []
    }

    func item(of job: Job) -> CeleryValue? {
        guard let index = job.item, let values = definition[job.step].map(list) else { return nil }
        return values.indices.contains(index) ? values[index] : nil
    }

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
        let free = (step.each?.atOnce ?? .max) - summary.running
        guard free > 0, summary.waiting > 0 else { return }
        let now = now
        let next = state.steps[step.name]?.items.search(limit: free) { $0.ready > 0 || $0.restart <= now } ?? []
        let values = next.isEmpty ? [] : list(of: step)
        for index in next where values.indices.contains(index) {
            begin(Job(step.name, item: index), of: step, values[index])
        }
    }

    private mutating func begin(_ job: Job, of step: StepDefinition, _ item: CeleryValue) {
        do throws(TemplateError) {
            if step.filtersItems, state[job].status == .pending, let condition = step.condition,
                try !isTrue(condition, in: Scope(job, item: item))
            {
                return passOver(job, ProcessEvent.Note.condition)
            }
            attempt(step, job, item: item)
        } catch {
            fail(job, error.description, type: ErrorType.expression, isFinal: true)
        }
    }

    /// The step fails with the error of its first failed item.
    private mutating func failItems(of step: StepDefinition) {
        guard let index = state.steps[step.name]?.items.search(limit: 1, where: { $0.failed > 0 }).first else { return }
        let item = state[Job(step.name, item: index)]
        fail(Job(step.name), "item \(index): \(item.error ?? "failed")", type: item.errorType, isFinal: true)
    }
}
