import CeleryProtocol
import OrderedCollections

/// Decides what happens next in a process. It has no clock and no I/O: it returns events, which are to be stored, and
/// effects, which are to be caused afterwards.
package struct ProcessMachine {
    /// The most items in the list of `each`.
    package static let maxItems = 10_000

    /// Changes only by a migration.
    package internal(set) var definition: ProcessDefinition
    /// Which process it is, for templates and errors.
    package let id: String
    package let project: String?
    /// Milliseconds since 1970.
    package let now: Int
    /// Whether its project has a quota, for which a process that starts again must queue.
    package var hasQuota = false
    /// Where large values are kept; nil: in the state.
    let storage: (any ArtifactStorage)?
    package private(set) var state: ProcessState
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
    ///   - input: Checked by the definition.
    ///   - isQueued: Whether it must wait for its project's quota.
    ///   - hasOwnID: Whether its ID may have belonged to a deleted process, whose calls it must not repeat.
    package mutating func start(
        _ input: CeleryMap,
        parent: ProcessState.Parent? = nil,
        isQueued: Bool = false,
        hasOwnID: Bool = false
    ) {
        var event = ProcessEvent(.started, call: parent?.call, text: parent?.process, value: .map(input))
        if isQueued { event.status = .queued } else { event.until = deadline }
        if let depth = parent?.depth, depth > 1 { event.depth = depth }
        if hasOwnID { event.former = now * 1000 }
        record(event)
        advance()
    }

    /// Carries out a command and all that follows from it. A rejected command changes nothing.
    package mutating func handle(_ command: ProcessCommand) throws(ProcessRefusal) {
        switch command {
        case .succeeded(let call, let result): succeeded(call, result)
        case .failed(let call, let error, let type, let inDoubt): failed(call, error, type, inDoubt: inDoubt)
        case .signal(let name, let value, let id): try signal(name, value, id: id)
        case .look: look()
        case .admit: if state.status == .queued { record(ProcessEvent(.admitted, until: deadline)) }
        case .undo(let call): undo(call)
        case .approve(let step, let who, let comment): try decide(step, isApproved: true, who, comment)
        case .reject(let step, let who, let comment): try decide(step, isApproved: false, who, comment)
        case .cancel(let who, let reason): try cancel(who, reason)
        case .retry(let step, let input, let who): try retry(step, input, who)
        case .skip(let step, let who): try skip(step, who)
        case .resolve(let step, let value, let who): try resolve(step, value, who)
        case .compensate(let step, let who): try compensate(step, who)
        case .migrate(let other, let who): try migrate(to: other, who)
        }
        advance()
    }

    // MARK: For its extensions

    mutating func record(_ event: ProcessEvent) {
        let event = offloaded(event)
        state.apply(event, at: now)
        events.append(event)
    }

    mutating func cause(_ effect: ProcessEffect) { effects.append(effect) }

    /// The number of the next call.
    var nextCall: Int { state.calls + 1 }

    /// The deadline of a process that starts running now.
    var deadline: Int? { definition.timeout.map { now + $0 } }

    /// The time of the next attempt. The delay doubles up to an hour, or 100 times the first if that is longer.
    func rest(after tries: Int, first: Int) -> Int {
        now + min(max(3_600_000, first * 100), first << min(max(0, tries - 1), 20))
    }

    mutating func advance() {
        var before = -1
        while events.count != before {
            before = events.count
            if state.outcome != nil {
                advanceUndoing()
                continue
            }
            advanceFormers()
            if state.status == .running { advanceSteps() }
            if state.reopenedFrom != nil, !hasOpenFormers { close() }
        }
    }

    mutating func getStuck(_ reason: String, type: ErrorType? = nil) {
        record(ProcessEvent(.stuck, text: reason, type: type))
        cause(.alert(reason))
    }

    /// Continues a stuck process. If it is stuck for another reason as well, it gets stuck again.
    mutating func clearStuck() {
        guard state.status == .stuck, state.outcome == nil else { return }
        record(ProcessEvent(.resumed, until: deadline))
    }
}
