import CeleryProtocol
import OrderedCollections

/// What the events of steps and items change.
extension ProcessState {
    mutating func apply(_ event: ProcessEvent, to job: Job, at time: Int) {
        switch event.kind {
        case .listed: steps[job.step, default: StepState()].list = KeptValue(event)
        case .opened: open(job.step, count: event.value?.intValue ?? 0, at: time)
        case .reset: resetStep(job.step, by: event)
        case .dropped: steps[job.step] = nil
        case .repeated:
            self[job].round = event.call ?? 1
            steps[job.step]?.previous = KeptValue(event)
        case .late: addLateSuccess(event, of: job, at: time)
        case .retired: retire(job, as: event.fate)
        case .pinned: pin(job, call: event.call, values: event.value?.mapValue ?? [:])
        case .dismissed: dismiss(job, call: event.call)
        case .held: setFate(.held, of: job)
        case .released where job.former != nil: setFate(event.fate, of: job)
        case .undone: markUndone(job)
        default: applyToAttempt(event, of: job, at: time)
        }
    }

    /// Saves values for the compensation of an unsettled call or, without a call, of the job itself.
    private mutating func pin(_ job: Job, call: Int?, values: CeleryMap) {
        if let call {
            unsettled[call]?.pins = values
        } else {
            self[job].pins = values
        }
    }

    /// Ends the doubt about an unsettled call or, without a call, forgets a former job.
    private mutating func dismiss(_ job: Job, call: Int?) {
        if let call {
            unsettled[call]?.isInDoubt = false
        } else if let number = job.former {
            formerJobs[number] = nil
        }
    }

    private mutating func setFate(_ fate: FormerJob.Fate, of job: Job) {
        guard let number = job.former else { return }
        formerJobs[number]?.fate = fate
    }

    /// Ends a job's compensation, and continues that of a process that was stuck on it.
    private mutating func markUndone(_ job: Job) {
        self[job].markUndone()
        if let number = job.former { formerJobs[number] = nil }
        if status == .stuck, isBeingCompensated {
            status = .undoing
            reason = cause ?? reason
        }
    }

    /// Applies an event that concerns a job's current attempt or its compensation.
    private mutating func applyToAttempt(_ event: ProcessEvent, of key: Job, at time: Int) {
        var job = self[key]
        switch event.kind {
        case .began:
            job.begin(event, at: time)
            calls = max(calls, job.call)
        case .ended:
            job.succeed(event, at: time)
            assignRank(to: &job)
        case .failed, .lapsed:
            job.fail(event)
            if let call = event.call {
                unsettled[call] = UnsettledCall(
                    job: key,
                    isInDoubt: event.kind == .lapsed,
                    firstCall: job.firstCall,
                    pins: job.pins
                )
            }
            if event.until == nil {
                job.ended = time
                assignRank(to: &job)
            }
        case .skipped:
            job.skip(event, at: time)
            if job.isDoubtful, job.rank == 0 { assignRank(to: &job) }
        case .undoBegan:
            job.beginUndoing(event)
            calls = max(calls, job.undoCall)
        case .undoFailed: job.failUndoing(event)
        case .undoHalved: job.markHalfUndone()
        case .hastened, .released: job.due = nil
        default: break
        }
        self[key] = job
    }

    /// Gives a job that has ended the next position in the order of compensation.
    private mutating func assignRank(to job: inout JobState) {
        ends += 1
        job.rank = ends
    }

    /// Settles an attempt that has succeeded late. It becomes a former job if `key` has a number for one.
    private mutating func addLateSuccess(_ event: ProcessEvent, of key: Job, at time: Int) {
        guard let call = event.call, let attempt = unsettled[call] else { return }
        unsettled[call] = nil

        var job = self[attempt.job]
        if attempt.isInDoubt, call > job.lastSupersededCall, job.doubts > 0 {
            job.doubts -= 1
            job.isDoubtful = job.doubts > 0
            self[attempt.job] = job
        }

        guard let number = key.former else { return }
        var late = JobState()
        late.status = .done
        late.call = call
        late.ended = time
        late.pins = attempt.pins
        late.result = event.value ?? .null
        late.artifact = event.artifact
        late.firstCall = attempt.firstCall
        assignRank(to: &late)
        calls = max(calls, number)
        formerJobs[number] = FormerJob(job: attempt.job, state: late, fate: .undecided)
    }

    /// Moves a job's effect so far to the former job that `key` names.
    private mutating func retire(_ key: Job, as fate: FormerJob.Fate) {
        guard let number = key.former else { return }
        let current = Job(key.step, item: key.item)
        var former = self[current]
        if former.status != .done { former.status = .failed }
        former.due = nil
        if former.rank == 0 { assignRank(to: &former) }
        calls = max(calls, number)
        formerJobs[number] = FormerJob(job: current, state: former, fate: fate)

        self[current].supersedeAttempts()
        self[current].isDoubtful = false
        self[current].firstCall = 0
    }

    /// Begins a step with `each`, and adds the items that it does not have yet.
    private mutating func open(_ step: String, count: Int, at time: Int) {
        var state = steps[step] ?? StepState()
        state.job.status = .running
        state.job.began = time
        state.job.tries = 1
        state.job.due = nil

        var item = JobState()
        // Unsettled attempts belong to the items of an earlier list.
        if !unsettled.isEmpty { item.lastSupersededCall = calls }
        // Items that are done stay so when a step starts again.
        let newItems = Array(repeating: item, count: max(0, count - state.items.count))
        state.items = ItemStates(Array(state.items) + newItems)
        steps[step] = state
    }

    /// Prepares a step to start again. The event's `value` decides which items it keeps.
    private mutating func resetStep(_ step: String, by event: ProcessEvent) {
        guard var state = steps[step] else { return }
        state.job = resetJob(state.job, mayRun: state.items.isEmpty)
        state.job.due = event.until
        if event.text == ProcessEvent.Note.restart {
            state.job.round = 1
            state.previous = nil
        }

        if event.value == nil {
            // A retry repeats only the items that are neither done nor running.
            state.items = ItemStates(state.items.map { $0.isKept ? $0 : resetJob($0, mayRun: false) })
        } else if let origins = event.value?.arrayValue {
            // The list has changed. Each new item has the index of the old item that it continues, or null.
            var fresh = JobState()
            fresh.lastSupersededCall = calls
            let items = state.items
            let newItems = origins.map { origin -> JobState in
                guard let index = origin.intValue, items.indices.contains(index) else { return fresh }
                return items[index]
            }
            state.items = ItemStates(newItems)
            state.list = nil
        } else {
            // A new round starts without items.
            state.items = ItemStates()
            state.list = nil
        }
        steps[step] = state
    }

    /// A pending job that keeps what is needed to compensate an attempt in doubt.
    ///
    /// - Parameter mayRun: Whether a job that is running counts as an attempt in doubt.
    private mutating func resetJob(_ former: JobState, mayRun: Bool) -> JobState {
        var job = JobState()
        job.call = former.call
        job.rank = former.rank
        job.round = former.round
        job.doubts = former.doubts
        job.lastSupersededCall = former.lastSupersededCall
        job.isDoubtful = former.isDoubtful || (mayRun && former.status == .running)
        guard job.isDoubtful else { return job }
        job.pins = former.pins
        job.firstCall = former.firstCall
        if job.rank == 0 { assignRank(to: &job) }
        return job
    }
}

extension ProcessEvent {
    /// The fate that a `retired` or `released` event gives a former job.
    fileprivate var fate: FormerJob.Fate { text.flatMap(FormerJob.Fate.init) ?? .kept }
}
