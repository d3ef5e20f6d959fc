import CeleryProtocol
import OrderedCollections

/// What clients ask for: signals, decisions and cancellation.
extension ProcessMachine {
    /// The most signals of one name that wait for a step.
    static let maxSignals = 1000

    func refusal(_ text: String) -> ProcessRefusal { ProcessRefusal("\(definition.title) \(id): \(text)") }

    func known(_ name: String) throws(ProcessRefusal) -> StepDefinition {
        if let step = definition[name] { return step }
        throw refusal("there is no step \(name). \(definition.knownSteps)")
    }

    /// The status for errors. A process that handles a late success has ended as far as requests are concerned.
    var endedStatus: ProcessState.Status? { state.status.isOver ? state.status : state.reopenedFrom }

    mutating func signal(_ name: String, _ value: CeleryValue, id: String?) throws(ProcessRefusal) {
        let id = id.map { "\(name) \($0)" }
        if let id, state.signalIDs.contains(id) { return }
        let steps = definition.steps.filter { $0.work == .signal(name) }
        guard !steps.isEmpty else {
            let names = Set(definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)).sorted()
            let hint = names.isEmpty ? "It has no signals" : "Its signals are: \(names.joined(separator: ", "))"
            throw refusal("no step waits for the signal \(name.prefix(100)). \(hint)")
        }
        if let status = endedStatus {
            throw refusal("cannot take the signal \(name): it has ended (\(status.rawValue))")
        }
        if let step = steps.first(where: { state[Job($0.name)].status == .running }) {
            return succeed(Job(step.name), value, request: id)
        }
        guard steps.contains(where: mayStillRun) else {
            throw refusal("cannot take the signal \(name): every step that waits for it is over")
        }
        guard state.signals[name]?.count ?? 0 < Self.maxSignals else {
            throw refusal("\(Self.maxSignals) signals \(name) are waiting for a step already, which is the limit")
        }
        var event = ProcessEvent(.signalled, text: name, value: value)
        event.request = id
        record(event)
    }

    private func mayStillRun(_ step: StepDefinition) -> Bool {
        ![.done, .skipped].contains(state[Job(step.name)].status) || definition.graph.loop(around: step.name) != nil
    }

    mutating func decide(_ name: String, isApproved: Bool, _ who: String, _ comment: String?) throws(ProcessRefusal) {
        let step = try known(name)
        let job = Job(name)
        guard step.isApproval else { throw refusal("step \(name) is not an approval. Its type is \(step.kind)") }
        guard state[job].status == .running else {
            throw refusal(
                """
                step \(name) is not waiting for a decision. It is \(state[job].status.rawValue), \
                and the process is \(state.status.rawValue)
                """
            )
        }
        // The timer may not have fired yet, for example because no worker is running.
        let rivals = definition.graph.races[name].flatMap { definition[$0]?.candidates } ?? [name]
        guard (rivals.map { state[Job($0)].due } + [state.deadline]).allSatisfy({ $0 ?? .max > now }) else {
            throw refusal("the time for a decision on step \(name) has passed")
        }
        // A step of the first language had no comment in its result unless one was given.
        var answer: CeleryMap = ["approved": .bool(isApproved), "by": .string(who)]
        answer["comment"] = comment.map(CeleryValue.string) ?? (definition.language == .first ? nil : .some(.null))
        let isSentBack = step.loop.map { (try? isTrue($0.until, in: Scope(job, result: .map(answer)))) == false }
        if isApproved || isSentBack == true { return succeed(job, .map(answer)) }
        fail(job, "rejected by \(who)" + (comment.map { ": \($0)" } ?? ""), type: ErrorType.rejected, isFinal: true)
    }

    mutating func cancel(_ who: String?, _ reason: String?) throws(ProcessRefusal) {
        guard endedStatus == nil, state.outcome == nil, state.ending == nil else {
            // A subprocess may have ended just before its parent cancels it.
            guard who != nil else { return }
            let why =
                endedStatus.map { "it has ended (\($0.rawValue))" }
                ?? (state.ending == nil ? "it is being compensated already" : "only the steps of finally are left")
            throw refusal("cannot cancel it: \(why)")
        }
        let by = "cancelled by \(who ?? "its parent process")"
        beginUndoing(.cancelled, by + (reason.map { ": \($0)" } ?? ""))
    }
}
