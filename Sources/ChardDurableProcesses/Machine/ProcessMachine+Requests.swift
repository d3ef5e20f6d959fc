import CeleryProtocol
import OrderedCollections

/// What people ask for. What makes no sense is refused, and nothing has happened then.
extension ProcessMachine {
    mutating func handleRequest(_ command: ProcessCommand) throws(ProcessRefusal) {
        switch command {
        case .approve(let step, let who, let comment):
            let job = try approval(step)
            var answer: CeleryMap = ["approved": true, "by": .string(who)]
            if let comment { answer["comment"] = .string(comment) }
            record(ProcessEvent(.ended, job, value: .map(answer)))
        case .reject(let step, let who, let comment):
            fail(try approval(step), "rejected by \(who)" + (comment.map { ": \($0)" } ?? ""), isFinal: true)
        case .cancel(let who, let reason): try cancel(who, reason)
        case .retry(let step, let input, let who): try retry(step, input, who)
        case .skip(let step, let who): try skip(step, who)
        case .resolve(let step, let value, let who): try resolve(step, value, who)
        default: break
        }
    }

    private func refusal(_ text: String) -> ProcessRefusal { ProcessRefusal("\(definition.title) \(id): \(text)") }

    private func known(_ name: String) throws(ProcessRefusal) -> StepDefinition {
        if let step = definition[name] { return step }
        throw refusal(
            "there is no step \(name); there are \(definition.steps.map(\.name).prefix(30).joined(separator: ", "))"
        )
    }

    private func approval(_ name: String) throws(ProcessRefusal) -> Job {
        guard case .approval = try known(name).work else {
            throw refusal("step \(name) waits for no decision; it is a \(definition[name]?.kind ?? "")")
        }
        let status = state[Job(name)].status
        guard status == .running, state.status == .running || state.status == .stuck else {
            throw refusal(
                "step \(name) waits for no decision now; it is \(status.rawValue), and the process \(state.status.rawValue)"
            )
        }
        return Job(name)
    }

    private mutating func cancel(_ who: String?, _ reason: String?) throws(ProcessRefusal) {
        guard !state.status.isOver, state.outcome == nil else {
            // Of a process that cancels its parts, one may have ended meanwhile.
            guard who != nil else { return }
            throw refusal("it can't be cancelled: it is \(state.status.rawValue)")
        }
        let by = who.map { "cancelled by \($0)" } ?? "cancelled by the process that it is a part of"
        beginUndoing(.cancelled, by + (reason.map { ": \($0)" } ?? ""))
    }

    private mutating func retry(_ name: String?, _ input: CeleryMap?, _ who: String) throws(ProcessRefusal) {
        let named = try name.map { name throws(ProcessRefusal) in try known(name).name }
        if state.outcome != nil { return try hasten(named, who) }
        switch state.status {
        case .completed: throw refusal("it has completed; start another")
        case .queued: throw refusal("it has not begun yet")
        case .running:
            guard let named, input == nil else {
                throw refusal("it is running; name a step that is to be tried again, and no input")
            }
            if state[Job(named)].status == .resting { return try hasten(named, who) }
            guard state[Job(named)].status == .running else {
                throw refusal("step \(named) is not running; it is \(state[Job(named)].status.rawValue)")
            }
            note("retry of \(named)", who)
            record(ProcessEvent(.reset, Job(named)))
        default:
            if state.status.isOver, let parent = state.parent {
                throw refusal("it is a part of \(parent.process), which has gone on; retry that")
            }
            if state.status == .stuck, let named, state[Job(named)].status != .failed {
                throw refusal("step \(named) has not failed; it is \(state[Job(named)].status.rawValue)")
            }
            let corrected = try input.map { input throws(ProcessRefusal) in try merged(input) }
            let changed = input == nil ? [] : stepsOverInput
            if state.status == .stuck, let step = changed.first {
                throw refusal(
                    "some items of step \(step) are done, and its list depends on the input; cancel the process first, which undoes them"
                )
            }
            let asked = corrected.map { .map($0) == self.input ? [] : decided } ?? []
            note("retry" + (named.map { " from \($0)" } ?? ""), who)
            if let corrected { record(ProcessEvent(.corrected, value: .map(corrected))) }
            let again = (named.map { definition.following([$0]) } ?? []).union(asked)
            for step in definition.steps where again.contains(step.name) || mustRepeat(step) {
                guard state.steps[step.name] != nil else { continue }
                record(ProcessEvent(.reset, Job(step.name), value: changed.contains(step.name) ? true : nil))
            }
            record(ProcessEvent(.resumed))
        }
    }

    /// Decisions that were taken, or not needed, for the input of now.
    private var decided: [String] {
        definition.steps.filter { $0.isApproval && [.done, .skipped].contains(state[Job($0.name)].status) }.map(\.name)
    }

    /// Steps with items that are done, of a list that the input decides.
    private var stepsOverInput: [String] {
        definition.steps.filter { step in
            guard case .map(_, let list, _) = step.work, list.paths.contains(where: { $0.root == "input" }) else {
                return false
            }
            return state.steps[step.name]?.items.contains { $0.status == .done || $0.isDoubtful } == true
        }.map(\.name)
    }

    /// While a process is stuck only what failed begins anew; of one that is over, all that is not done, or not any more.
    private func mustRepeat(_ step: StepDefinition) -> Bool {
        let status = state[Job(step.name)].status
        if state.status == .stuck { return status == .failed && !step.isOptional }
        return status != .done || state.steps[step.name]?.items.contains { $0.status != .done } == true
    }

    private func merged(_ input: CeleryMap) throws(ProcessRefusal) -> CeleryMap {
        do { return try definition.checked((self.input.mapValue ?? [:]).merging(input) { $1 }) } catch {
            throw refusal(error.description)
        }
    }

    private mutating func hasten(_ name: String?, _ who: String) throws(ProcessRefusal) {
        var found: [Job] = []
        for (step, known) in state.steps where name == nil || name == step {
            if known.job.isResting { found.append(Job(step)) }
            for (index, item) in known.items.enumerated() where item.isResting { found.append(Job(step, item: index)) }
        }
        guard !found.isEmpty else {
            throw refusal("nothing\(name.map { " of step \($0)" } ?? "") waits to be tried again")
        }
        note("retry at once", who)
        for job in found { record(ProcessEvent(.hastened, job)) }
    }

    private mutating func skip(_ name: String, _ who: String) throws(ProcessRefusal) {
        let job = Job(try known(name).name)
        if try isUndone(name, who, "skip") { return }
        guard [.pending, .running, .resting, .failed].contains(state[job].status) else {
            throw refusal("step \(name) can't be skipped; it is \(state[job].status.rawValue)")
        }
        leave(job)
        note("skip \(name)", who)
        record(ProcessEvent(.skipped, job))
        goOn()
    }

    private mutating func resolve(_ name: String, _ value: CeleryValue, _ who: String) throws(ProcessRefusal) {
        let job = Job(try known(name).name)
        if try isUndone(name, who, "resolve") { return }
        guard [.pending, .running, .resting, .failed].contains(state[job].status) else {
            throw refusal("step \(name) can't be given a result; it is \(state[job].status.rawValue)")
        }
        leave(job)
        note("resolve \(name)", who)
        record(ProcessEvent(.ended, job, value: value))
        goOn()
    }

    /// While all is undone, both mean that somebody has undone the step by hand.
    private mutating func isUndone(_ name: String, _ who: String, _ what: String) throws(ProcessRefusal) -> Bool {
        guard !state.status.isOver, state.status != .queued else { throw refusal("it is \(state.status.rawValue)") }
        guard state.outcome != nil else { return false }
        let known = state.steps[name] ?? StepState()
        var found: [Job] = known.job.isBeingUndone ? [Job(name)] : []
        for (index, item) in known.items.enumerated() where item.isBeingUndone { found.append(Job(name, item: index)) }
        if found.isEmpty, known.job.status == .running { return false }
        guard !found.isEmpty else {
            throw refusal("step \(name) is not being undone; it is \(known.job.status.rawValue)")
        }
        note("\(what) the undoing of \(name)", who)
        for job in found { record(ProcessEvent(.undone, job)) }
        return true
    }

    /// Whatever a process that was started for the step still does is not wanted any more.
    private mutating func leave(_ job: Job) {
        if case .process = definition[job.step]?.work, state[job].status == .running {
            cause(.cancel(call: state[job].call))
        }
    }

    private mutating func goOn() { if state.status == .stuck, state.outcome == nil { record(ProcessEvent(.resumed)) } }

    private mutating func note(_ what: String, _ who: String) {
        record(ProcessEvent(.noted, text: "\(what) by \(who)"))
    }
}

extension JobState {
    fileprivate var isBeingUndone: Bool { status == .undoing || status == .undoResting }
    fileprivate var isResting: Bool { status == .resting || status == .undoResting }
}
