import CeleryProtocol

/// What events change in a single job.
extension JobState {
    /// How many compensations that timed out are remembered for each job.
    private static let maxLapsedUndos = 100

    /// Ensures that the success of an attempt so far cannot become the job's result.
    mutating func supersedeAttempts() {
        lastSupersededCall = max(lastSupersededCall, call)
        doubts = 0
    }

    mutating func begin(_ event: ProcessEvent, at time: Int) {
        status = .running
        call = event.call ?? 0
        due = event.until
        if tries == 0 { began = time }
        tries += 1
        ended = nil
        pins = nil
        if firstCall == 0 { firstCall = call }
    }

    mutating func succeed(_ event: ProcessEvent, at time: Int) {
        status = .done
        result = event.value ?? .null
        due = nil
        ended = time
        artifact = event.artifact
        isManual = event.text == ProcessEvent.Note.manual
        error = isManual ? nil : event.text
        errorType = nil
        if doubts > 0 { supersedeAttempts() }
        isDoubtful = false
    }

    mutating func fail(_ event: ProcessEvent) {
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

    mutating func skip(_ event: ProcessEvent, at time: Int) {
        // Storage format 2 skipped running calls without a note, and without a `lapsed` event before it.
        if status == .running, event.text == nil { isDoubtful = true }
        status = .skipped
        due = nil
        ended = time
        isManual = event.text == ProcessEvent.Note.manual
        isBypassed = event.text == ProcessEvent.Note.branch
    }

    mutating func beginUndoing(_ event: ProcessEvent) {
        status = .undoing
        undoCall = event.call ?? 0
        due = event.until
        undoTries += 1
        supersedeAttempts()
    }

    mutating func failUndoing(_ event: ProcessEvent) {
        status = .undoResting
        error = event.text
        due = event.until
        if let call = event.call { lapsedUndos = lapsedUndos.suffix(Self.maxLapsedUndos - 1) + [call] }
    }

    /// Ends the `undo` task of a subprocess step, so that the compensation of the subprocess itself can begin.
    mutating func markHalfUndone() {
        status = .undoResting
        due = nil
        undoTries = 0
        isHalfUndone = true
        lapsedUndos = []
    }

    mutating func markUndone() {
        status = .undone
        due = nil
        isDoubtful = false
        lapsedUndos = []
    }
}
