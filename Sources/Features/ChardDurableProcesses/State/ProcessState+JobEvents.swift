import CeleryProtocol
import OrderedCollections

/// What the events of steps and items change.
extension ProcessState {
    mutating func apply(_ event: ProcessEvent, to job: Job, at time: Int) {
        switch event.kind {
        case .listed: steps[job.step, default: StepState()].list = KeptValue(event)
        case .opened: open(job.step, count: event.value?.intValue ?? 0, time)
        case .reset: reset(job.step, event)
        case .dropped: steps[job.step] = nil
        case .repeated:
            self[job].round = event.call ?? 1
            steps[job.step]?.previous = KeptValue(event)
        case .late: addLateSuccess(event, job, time)
        case .retired: retire(job, as: event.text.flatMap(FormerJob.Fate.init) ?? .kept)
        case .pinned where event.call != nil: unsettled[event.call ?? 0]?.pins = event.value?.mapValue ?? [:]
        case .dismissed where event.call != nil: unsettled[event.call ?? 0]?.isInDoubt = false
        case .dismissed: formers[job.former ?? 0] = nil
        case .held: formers[job.former ?? 0]?.fate = .held
        case .released where job.former != nil:
            formers[job.former ?? 0]?.fate = event.text.flatMap(FormerJob.Fate.init) ?? .kept
        default:
            self[job] = changed(self[job], event, job, time)
            guard event.kind == .undone else { return }
            if let former = job.former { formers[former] = nil }
            if status == .stuck, outcome != nil { (status, reason) = (.undoing, cause ?? reason) }
        }
    }

    private mutating func changed(_ known: JobState, _ event: ProcessEvent, _ place: Job, _ time: Int) -> JobState {
        var job = known
        switch event.kind {
        case .began:
            job.status = .running
            job.call = event.call ?? 0
            job.due = event.until
            job.began = job.tries == 0 ? time : job.began
            job.tries = job.tries + 1
            job.ended = nil
            job.pins = nil
            if job.firstCall == 0 { job.firstCall = job.call }
            calls = max(calls, job.call)
        case .ended:
            job.status = .done
            job.result = event.value ?? .null
            job.due = nil
            job.ended = time
            job.artifact = event.artifact
            job.isManual = event.text == ProcessEvent.Note.manual
            job.error = job.isManual ? nil : event.text
            job.errorType = nil
            if job.doubts > 0 { job.writeOff() }
            job.isDoubtful = false
            rank(&job)
        case .failed, .lapsed:
            job.status = event.until == nil ? .failed : .resting
            job.due = event.until
            job.error = event.text
            job.errorType = event.type
            job.result = .null
            job.artifact = nil
            if event.kind == .lapsed { (job.isDoubtful, job.doubts) = (true, job.doubts + 1) }
            if let call = event.call {
                unsettled[call] = UnsettledCall(
                    job: place,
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
            // Format 2 skipped running calls without a note, and without a `lapsed` event before it.
            job.isDoubtful = job.isDoubtful || job.status == .running && event.text == nil
            job.status = .skipped
            job.due = nil
            job.ended = time
            job.isManual = event.text == ProcessEvent.Note.manual
            job.isBypassed = event.text == ProcessEvent.Note.branch
            if job.isDoubtful, job.rank == 0 { rank(&job) }
        case .pinned: job.pins = event.value?.mapValue ?? [:]
        case .undoBegan:
            job.status = .undoing
            job.undoCall = event.call ?? 0
            job.due = event.until
            job.undoTries += 1
            job.writeOff()
            calls = max(calls, job.undoCall)
        case .undoFailed:
            job.status = .undoResting
            job.error = event.text
            job.due = event.until
            if let call = event.call { job.lapsedUndos = job.lapsedUndos.suffix(99) + [call] }
        case .undoHalved:
            job.status = .undoResting
            job.due = nil
            job.undoTries = 0
            job.isHalfUndone = true
            job.lapsedUndos = []
        case .undone: (job.status, job.due, job.isDoubtful, job.lapsedUndos) = (.undone, nil, false, [])
        case .hastened, .released: job.due = nil
        default: break
        }
        return job
    }

    private mutating func rank(_ job: inout JobState) {
        ends += 1
        job.rank = ends
    }

    private mutating func addLateSuccess(_ event: ProcessEvent, _ place: Job, _ time: Int) {
        guard let call = event.call, let attempt = unsettled[call] else { return }
        unsettled[call] = nil
        var job = self[attempt.job]
        if attempt.isInDoubt, call > job.writtenOff, job.doubts > 0 {
            job.doubts -= 1
            job.isDoubtful = job.doubts > 0
            self[attempt.job] = job
        }
        guard let number = place.former else { return }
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

    private mutating func retire(_ place: Job, as fate: FormerJob.Fate) {
        guard let number = place.former else { return }
        let current = Job(place.step, item: place.item)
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

    private mutating func open(_ step: String, count: Int, _ time: Int) {
        var state = steps[step] ?? StepState()
        state.job.status = .running
        state.job.began = time
        state.job.tries = 1
        state.job.due = nil
        var item = JobState()
        // Unsettled attempts belong to the items of an earlier list.
        if !unsettled.isEmpty { item.writtenOff = calls }
        // Items that are done stay so when a step starts again.
        state.items = ItemStates(Array(state.items) + Array(repeating: item, count: max(0, count - state.items.count)))
        steps[step] = state
    }

    private mutating func reset(_ step: String, _ event: ProcessEvent) {
        guard var state = steps[step] else { return }
        state.job = reset(state.job, mayRun: state.items.isEmpty)
        state.job.due = event.until
        if event.text == ProcessEvent.Note.restart { (state.job.round, state.previous) = (1, nil) }
        if event.value == nil {
            state.items = ItemStates(state.items.map { $0.isKept ? $0 : reset($0, mayRun: false) })
        } else if let origins = event.value?.arrayValue {
            var fresh = JobState()
            fresh.writtenOff = calls
            let items = state.items
            state.items = ItemStates(
                origins.map { $0.intValue.flatMap { items.indices.contains($0) ? items[$0] : nil } ?? fresh }
            )
            state.list = nil
        } else {
            state.items = ItemStates()
            state.list = nil
        }
        steps[step] = state
    }

    /// Keeps what is needed to compensate an attempt in doubt.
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

    fileprivate mutating func writeOff() { (writtenOff, doubts) = (max(writtenOff, call), 0) }
}
