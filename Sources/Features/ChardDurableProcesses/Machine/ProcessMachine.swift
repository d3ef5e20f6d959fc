import CeleryProtocol
import OrderedCollections

/// Decides what happens next in a process.
///
/// The machine has no clock and no I/O. A command produces events, which the caller stores, and effects, which the
/// caller carries out afterwards. Its extensions share these terms:
///
/// - A *job* is a step, or one item of a step with `each`.
/// - A *call* is one attempt of a job or of its compensation. Calls are numbered within their process.
/// - An attempt is *in doubt* if it has not succeeded but may have taken effect, for example after a timeout.
/// - A *former job* is an earlier attempt or round whose effect may have to be compensated on its own.
/// - To *pin* a job is to save the values that its compensation refers to, before they change.
package struct ProcessMachine {
    /// The maximum number of items in the list of `each`.
    package static let maxItems = 10_000

    /// The definition, which only a migration changes.
    package internal(set) var definition: ProcessDefinition
    /// The ID of the process, for templates and errors.
    package let id: String
    package let project: String?
    /// The time of this transition, in milliseconds since 1970.
    package let now: Int
    /// Whether the project has a quota, for which a process that starts again must queue.
    package var hasQuota = false
    /// Where large values are kept. Without a storage, they stay in the state.
    let storage: (any ArtifactStorage)?
    package private(set) var state: ProcessState
    /// The events of this transition, which `state` already includes.
    package private(set) var events: [ProcessEvent] = []
    package private(set) var effects: [ProcessEffect] = []

    package init(
        _ definition: ProcessDefinition,
        _ state: ProcessState,
        id: String,
        project: String? = nil,
        now: Int,
        storage: (any ArtifactStorage)? = nil
    ) {
        self.storage = storage
        self.definition = definition
        self.state = state
        self.id = id
        self.project = project
        self.now = now
    }

    /// Whether the process has ended in this transition, so that its caller is to be notified.
    package var hasEnded: Bool { events.contains { $0.kind == .finished } }

    /// Begins a process.
    ///
    /// - Parameters:
    ///   - input: The input, which the definition has checked.
    ///   - isQueued: Whether it must wait for its project's quota.
    ///   - hasOwnID: Whether its ID may have belonged to a deleted process, whose calls it must not repeat.
    package mutating func start(
        _ input: CeleryMap,
        parent: ProcessState.Parent? = nil,
        isQueued: Bool = false,
        hasOwnID: Bool = false
    ) {
        var event = ProcessEvent(.started, call: parent?.call, text: parent?.process, value: .map(input))
        if isQueued {
            event.status = .queued
        } else {
            event.until = deadline
        }
        if let depth = parent?.depth, depth > 1 { event.depth = depth }
        // Calls are numbered from `former` on, and the time makes those numbers higher than the deleted process's.
        if hasOwnID { event.former = now * 1000 }
        record(event)
        advance()
    }

    /// Carries out a command and all that follows from it. A rejected command changes nothing.
    package mutating func handle(_ command: ProcessCommand) throws(ProcessRefusal) {
        switch command {
        case .succeeded(let call, let result): succeeded(call, result)
        case .failed(let call, let error, let type, let inDoubt): failed(call, error, type: type, inDoubt: inDoubt)
        case .signal(let name, let value, let id): try signal(name, value, id: id)
        case .fireTimers: fireTimers()
        case .admit: if state.status == .queued { record(ProcessEvent(.admitted, until: deadline)) }
        case .undo(let call): undo(call)
        case .approve(let step, let actor, let comment): try decide(step, isApproved: true, by: actor, comment: comment)
        case .reject(let step, let actor, let comment): try decide(step, isApproved: false, by: actor, comment: comment)
        case .cancel(let actor, let reason): try cancel(by: actor, reason: reason)
        case .retry(let step, let input, let actor): try retry(step, input: input, by: actor)
        case .skip(let step, let actor): try skip(step, by: actor)
        case .resolve(let step, let value, let actor): try resolve(step, value, by: actor)
        case .compensate(let step, let actor): try compensate(step, by: actor)
        case .migrate(let other, let actor): try migrate(to: other, by: actor)
        }
        advance()
    }

    // MARK: Shared by the extensions

    /// Applies an event to the state, and adds it to the events to store.
    mutating func record(_ event: ProcessEvent) {
        let event = offloaded(event)
        state.apply(event, at: now)
        events.append(event)
    }

    /// Adds an effect, which the caller carries out after it has stored the events.
    mutating func emit(_ effect: ProcessEffect) { effects.append(effect) }

    /// The number of the next call.
    var nextCall: Int { state.calls + 1 }

    /// The deadline of a process that starts running now.
    var deadline: Int? { definition.timeout.map { now + $0 } }

    /// The time of the next attempt. The delay doubles up to an hour, or 100 times the first if that is longer.
    func retryTime(afterAttempts tries: Int, firstDelay: Int) -> Int {
        let hour = 3_600_000
        let maxDelay = max(hour, firstDelay * 100)
        let doublings = min(max(0, tries - 1), 20)
        return now + min(maxDelay, firstDelay << doublings)
    }

    /// Takes every step that is possible now, until no new event results.
    mutating func advance() {
        var previousCount: Int
        repeat {
            previousCount = events.count
            if state.isBeingCompensated {
                advanceUndoing()
            } else {
                advanceFormerJobs()
                if state.status == .running { advanceSteps() }
                if state.isReopened, !hasPendingFormerJobs { close() }
            }
        } while events.count > previousCount
    }

    /// Stops the process until an operator decides, and raises an alert.
    mutating func markStuck(_ reason: String, type: ErrorType? = nil) {
        record(ProcessEvent(.stuck, text: reason, type: type))
        emit(.alert(reason))
    }

    /// Continues a stuck process. If it is stuck for another reason as well, it gets stuck again.
    mutating func clearStuck() {
        guard state.status == .stuck, !state.isBeingCompensated else { return }
        record(ProcessEvent(.resumed, until: deadline))
    }
}
