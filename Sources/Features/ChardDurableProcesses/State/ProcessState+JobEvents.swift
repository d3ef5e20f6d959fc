import CeleryProtocol
import OrderedCollections

/// What the events of steps and items change.
extension ProcessState {
    /// How many compensations that timed out are remembered for each job.
    private static let maxLapsedUndos = 100

    mutating func apply(_ event: ProcessEvent, to job: Job, at time: Int) {
        switch event.kind {
        case .listed: steps[job.step, default: StepState()].list = KeptValue(event)
        case .opened: open(job.step, count: event.value?.intValue ?? 0, at: time)
        case .reset: reset(job.step, event)
        case .dropped: steps[job.step] = nil
        case .repeated:
            self[job].round = event.call ?? 1
            steps[job.step]?.previous = KeptValue(event)
        case .late: addLateSuccess(event, of: job, at: time)
        case .retired: retire(job, as: event.text.flatMap(FormerJob.Fate.init) ?? .kept)
        case .pinned where event.call != nil: unsettled[event.call ?? 0]?.pins = event.value?.mapValue ?? [:]
        case .dismissed where event.call != nil: unsettled[event.call ?? 0]?.isInDoubt = false
        case .dismissed: formers[job.former ?? 0] = nil
        case .held: formers[job.former ?? 0]?.fate = .held
        case .released where job.former != nil:
            formers[job.former ?? 0]?.fate = event.text.flatMap(FormerJob.Fate.init) ?? .kept
        case .undone:
            self[job].markUndone()
            if let former = job.former { formers[former] = nil }
            if status == .stuck, outcome != nil {
                status = .undoing
                reason = cause ?? reason
            }
        default: self[job] = updatedState(of: job, after: event, at: time)
        }
    }

    /// The state of a job after an event that concerns its current attempt or its compensation.
    private mutating func updatedState(of key: Job, after event: ProcessEvent, at time: Int) -> JobState {
        var job = self[key]
        switch event.kind {
        case .began:
            job.begin(event, at: time)
            calls = max(calls, job.call)
        case .ended:
            job.succeed(event, at: time)
            rank(&job)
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
                rank(&job)
            }
        case .skipped:
            job.skip(event, at: time)
            if job.isDoubtful, job.rank == 0 { rank(&job) }
        case .pinned: job.pins = event.value?.mapValue ?? [:]
        case .undoBegan:
            job.beginUndoing(event)
            calls = max(calls, job.undoCall)
        case .undoFailed:
            job.status = .undoResting
            job.error = event.text
            job.due = event.until
            if let call = event.call { job.lapsedUndos = job.lapsedUndos.suffix(Self.maxLapsedUndos - 1) + [call] }
        case .undoHalved:
            job.status = .undoResting
            job.due = nil
            job.undoTries = 0
            job.isHalfUndone = true
            job.lapsedUndos = []
        case .hastened, .released: job.due = nil
        default: break
        }
        return job
    }

    /// Gives a job that has ended the next position in the order of compensation.
    private mutating func rank(_ job: inout JobState) {
        ends += 1
        job.rank = ends
    }

    /// Settles an attempt that has succeeded late. It becomes a former job if `key` has a number for one.
    private mutating func addLateSuccess(_ event: ProcessEvent, of key: Job, at time: Int) {
        guard let call = event.call, let attempt = unsettled[call] else { return }
        unsettled[call] = nil

        var job = self[attempt.job]
        if attempt.isInDoubt, call > job.writtenOff, job.doubts > 0 {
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
        rank(&late)
        calls = max(calls, number)
        formers[number] = FormerJob(job: attempt.job, state: late, fate: .undecided)
    }

    /// Moves a job's effect so far to the former job that `key` names.
    private mutating func retire(_ key: Job, as fate: FormerJob.Fate) {
        guard let number = key.former else { return }
        let current = Job(key.step, item: key.item)
        var former = self[current]
        if former.status != .done { former.status = .failed }
        former.due = nil
        if former.rank == 0 { rank(&former) }
        calls = max(calls, number)
        formers[number] = FormerJob(job: current, state: former, fate: fate)

        self[current].writeOff()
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
        if !unsettled.isEmpty { item.writtenOff = calls }
        // Items that are done stay so when a step starts again.
        let newItems = Array(repeating: item, count: max(0, count - state.items.count))
        state.items = ItemStates(Array(state.items) + newItems)
        steps[step] = state
    }

    /// Prepares a step to start again. The event's `value` decides which items it keeps.
    private mutating func reset(_ step: String, _ event: ProcessEvent) {
        guard var state = steps[step] else { return }
        state.job = reset(state.job, mayRun: state.items.isEmpty)
        state.job.due = event.until
        if event.text == ProcessEvent.Note.restart {
            state.job.round = 1
            state.previous = nil
        }

        if event.value == nil {
            // A retry repeats only the items that are neither done nor running.
            state.items = ItemStates(state.items.map { $0.isKept ? $0 : reset($0, mayRun: false) })
        } else if let origins = event.value?.arrayValue {
            // The list has changed. Each new item has the index of the old item that it continues, or null.
            var fresh = JobState()
            fresh.writtenOff = calls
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
    private mutating func reset(_ former: JobState, mayRun: Bool) -> JobState {
        var job = JobState()
        job.call = former.call
        job.rank = former.rank
        job.round = former.round
        job.doubts = former.doubts
        job.writtenOff = former.writtenOff
        job.isDoubtful = former.isDoubtful || mayRun && former.status == .running
        guard job.isDoubtful else { return job }
        job.pins = former.pins
        job.firstCall = former.firstCall
        if job.rank == 0 { rank(&job) }
        return job
    }
}

extension JobState {
    /// Whether an item stays as it is when its step starts again.
    var isKept: Bool { status == .done || status == .running }

    /// Ensures that the success of an attempt so far cannot become the job's result.
    fileprivate mutating func writeOff() {
        writtenOff = max(writtenOff, call)
        doubts = 0
    }

    fileprivate mutating func begin(_ event: ProcessEvent, at time: Int) {
        status = .running
        call = event.call ?? 0
        due = event.until
        if tries == 0 { began = time }
        tries += 1
        ended = nil
        pins = nil
        if firstCall == 0 { firstCall = call }
    }

    fileprivate mutating func succeed(_ event: ProcessEvent, at time: Int) {
        status = .done
        result = event.value ?? .null
        due = nil
        ended = time
        artifact = event.artifact
        isManual = event.text == ProcessEvent.Note.manual
        error = isManual ? nil : event.text
        errorType = nil
        if doubts > 0 { writeOff() }
        isDoubtful = false
    }

    fileprivate mutating func fail(_ event: ProcessEvent) {
        status = event.until == nil ? .failed : .resting
        due = event.until
        error = event.text
        errorType = event.type
        result = .null
        artifact = nil
        if event.kind == .lapsed {
            isDoubtful = true
            doubts += 1
        }
    }

    fileprivate mutating func skip(_ event: ProcessEvent, at time: Int) {
        // Storage format 2 skipped running calls without a note, and without a `lapsed` event before it.
        if status == .running, event.text == nil { isDoubtful = true }
        status = .skipped
        due = nil
        ended = time
        isManual = event.text == ProcessEvent.Note.manual
        isBypassed = event.text == ProcessEvent.Note.branch
    }

    fileprivate mutating func beginUndoing(_ event: ProcessEvent) {
        status = .undoing
        undoCall = event.call ?? 0
        due = event.until
        undoTries += 1
        writeOff()
    }

    fileprivate mutating func markUndone() {
        status = .undone
        due = nil
        isDoubtful = false
        lapsedUndos = []
    }
}
