import CeleryProtocol
import OrderedCollections

extension ProcessState {
    /// What all those events have made of a process.
    package init(replaying events: some Sequence<(event: ProcessEvent, time: Int)>) {
        self.init()
        for (event, time) in events { apply(event, at: time) }
    }

    /// Changes the state as an event says. It decides nothing, so that events of earlier versions keep their meaning.
    ///
    /// - Parameter time: Milliseconds since 1970.
    package mutating func apply(_ event: ProcessEvent, at time: Int) {
        switch event.kind {
        case .started:
            (input, inputArtifact) = (event.value?.mapValue ?? [:], event.artifact)
            (started, status) = (time, event.status ?? .running)
            if let text = event.text, let call = event.call { parent = Parent(process: text, call: call) }
        case .admitted: status = .running
        case .signalled: signals[event.text ?? "", default: []].append(event.value ?? .null)
        case .received:
            let name = event.text ?? ""
            signals[name]?.removeFirst()
            if signals[name]?.isEmpty == true { signals[name] = nil }
        case .undoing: (status, outcome, reason) = (.undoing, event.status ?? .failed, event.text ?? reason)
        case .stuck: (status, reason) = (.stuck, event.text)
        case .corrected: (input, inputArtifact) = (event.value?.mapValue ?? [:], event.artifact)
        case .noted: break
        case .claimed:
            parent?.call = event.call ?? 0
            isClaimed = true
        case .resumed:
            (status, outcome, ended, reason, output) = (.running, nil, nil, nil, .null)
            outputArtifact = nil
        case .finished:
            (status, ended, output, outcome) = (event.status ?? .completed, time, event.value ?? .null, nil)
            (reason, outputArtifact) = (event.text ?? reason, event.artifact)
        default:
            guard let job = event.job else { return }
            if event.kind == .reset { return reset(job.step, keepsItems: event.value == nil) }
            if event.kind == .opened { return open(job.step, count: event.value?.intValue ?? 0, time) }
            if event.kind == .undone, status == .stuck { status = .undoing }
            self[job] = changed(self[job], event, time)
        }
    }

    private mutating func changed(_ job: JobState, _ event: ProcessEvent, _ time: Int) -> JobState {
        var job = job
        switch event.kind {
        case .began:
            (job.status, job.call, job.due) = (.running, event.call ?? 0, event.until)
            job.began = job.tries == 0 ? time : job.began
            (job.tries, job.ended) = (job.tries + 1, nil)
            calls = max(calls, job.call)
        case .ended:
            (job.status, job.result, job.error, job.due, job.ended) = (.done, event.value ?? .null, nil, nil, time)
            (job.artifact, job.isDoubtful) = (event.artifact, false)
            rank(&job)
        case .failed, .lapsed:
            (job.status, job.error, job.due) = (event.until == nil ? .failed : .resting, event.text, event.until)
            job.isDoubtful = job.isDoubtful || event.kind == .lapsed
            if event.until == nil {
                job.ended = time
                rank(&job)
            }
        case .skipped:
            // What was called may still take effect.
            job.isDoubtful = job.isDoubtful || job.status == .running
            (job.status, job.due, job.ended) = (.skipped, nil, time)
            if job.isDoubtful, job.rank == 0 { rank(&job) }
        case .undoBegan:
            (job.status, job.undoCall, job.due) = (.undoing, event.call ?? 0, event.until)
            job.undoTries += 1
            calls = max(calls, job.undoCall)
        case .undoFailed: (job.status, job.error, job.due) = (.undoResting, event.text, event.until)
        case .undone: (job.status, job.due, job.isDoubtful) = (.undone, nil, false)
        case .hastened: job.due = time
        default: break
        }
        return job
    }

    private mutating func rank(_ job: inout JobState) {
        ends += 1
        job.rank = ends
    }

    private mutating func open(_ step: String, count: Int, _ time: Int) {
        var state = steps[step] ?? StepState()
        (state.job.status, state.job.began, state.job.tries) = (.running, time, 1)
        // Items that are done stay so when a step begins anew.
        for _ in state.items.count..<max(state.items.count, count) { state.items.append(JobState()) }
        steps[step] = state
    }

    private mutating func reset(_ step: String, keepsItems: Bool) {
        guard var state = steps[step] else { return }
        reset(&state.job)
        if keepsItems {
            for index in state.items.indices where state.items[index].status != .done { reset(&state.items[index]) }
        } else {
            state.items = []
        }
        steps[step] = state
    }

    /// It keeps the number of its last call, so that no report of before is taken for a new one.
    private mutating func reset(_ job: inout JobState) {
        let former = job
        job = JobState()
        (job.call, job.rank, job.isDoubtful) = (
            former.call, former.rank, former.isDoubtful || former.status == .running
        )
        if job.isDoubtful, job.rank == 0 { rank(&job) }
    }
}
