import CeleryProtocol
import OrderedCollections

/// The way back: what has ended is undone, one after the other, the last first.
extension ProcessMachine {
    private static let firstRest = 1000

    mutating func beginUndoing(_ outcome: ProcessState.Status, _ reason: String) {
        record(ProcessEvent(.undoing, text: reason, status: outcome))
        for step in definition.steps {
            guard case .process = step.work, let job = state.steps[step.name]?.job, job.status == .running else {
                continue
            }
            cause(.cancel(call: job.call))
        }
    }

    mutating func advanceUndoing() {
        // Whatever still runs may need to be undone, and then before all others.
        guard !hasRunning() else { return }
        guard let (step, job) = lastEnded() else { return finish(state.outcome ?? .failed, reason: state.reason) }
        let known = state[job]
        guard known.status != .undoing, known.due ?? 0 <= now else { return }
        let call = nextCall
        if case .process = step.work {
            record(ProcessEvent(.undoBegan, job, call: call))
            return cause(.undo(startedBy: known.call, call: call))
        }
        guard let undo = step.undo else { return }
        do throws(TemplateError) {
            let order = try order(undo, job, call, item: item(of: step, job), undoing: known)
            record(ProcessEvent(.undoBegan, job, call: call, until: step.within.map { now + $0 }))
            cause(.task(order))
        } catch {
            record(ProcessEvent(.undoBegan, job, call: call))
            undoFailed(job, error.description)
        }
    }

    mutating func undoFailed(_ job: Job, _ error: String) {
        let tries = state[job].undoTries
        record(ProcessEvent(.undoFailed, job, until: rest(after: tries, first: Self.firstRest), text: error))
        // It is tried again all the same, at last once an hour.
        guard tries == Self.patience else { return }
        let reason = "\(job) can't be undone: \(error)"
        record(ProcessEvent(.stuck, text: reason))
        cause(.alert(reason))
    }

    /// Gives up what only waits, and says whether tasks or processes still run.
    private mutating func hasRunning() -> Bool {
        var isRunning = false
        for step in definition.steps {
            guard let known = state.steps[step.name] else { continue }
            let jobs = known.items.isEmpty ? [(nil, known.job)] : known.items.enumerated().map { ($0, $1) }
            var hasCalls = false
            for (item, job) in jobs {
                let place = Job(step.name, item: item)
                switch (job.status, step.work) {
                case (.resting, _): record(ProcessEvent(.failed, place, text: job.error))
                case (.running, .task), (.running, .map), (.running, .process): hasCalls = true
                case (.running, _): record(ProcessEvent(.skipped, place))
                default: break
                }
            }
            if !hasCalls, !known.items.isEmpty, known.job.status == .running {
                record(ProcessEvent(.skipped, Job(step.name)))
            }
            isRunning = isRunning || hasCalls
        }
        return isRunning
    }

    /// What is to be undone next.
    private func lastEnded() -> (StepDefinition, Job)? {
        var last: (step: StepDefinition, job: Job, rank: Int)?
        for step in definition.steps where step.canBeUndone {
            guard let known = state.steps[step.name] else { continue }
            let jobs = known.items.isEmpty ? [(nil, known.job)] : known.items.enumerated().map { ($0, $1) }
            for (item, job) in jobs where job.needsUndoing && job.rank > last?.rank ?? -1 {
                last = (step, Job(step.name, item: item), job.rank)
            }
        }
        return last.map { ($0.step, $0.job) }
    }

    private func item(of step: StepDefinition, _ job: Job) -> CeleryValue? {
        guard let index = job.item, case .map(_, let list, _) = step.work,
            case .array(let items)? = try? value(of: list),
            items.indices.contains(index)
        else { return nil }
        return items[index]
    }

    /// The process that this one is a part of undoes it.
    mutating func undo(_ call: Int) {
        guard let parent = state.parent else { return }
        record(ProcessEvent(.claimed, call: call))
        if [.failed, .cancelled, .undone].contains(state.status) {
            cause(.report(ProcessState.Parent(process: parent.process, call: call), .null))
        } else if state.outcome == nil {
            beginUndoing(.undone, "it was a part of \(parent.process), which is undone")
        }
    }
}

extension JobState {
    fileprivate var needsUndoing: Bool {
        switch status {
        case .done, .undoing, .undoResting: true
        case .failed, .skipped, .pending: isDoubtful
        default: false
        }
    }
}
