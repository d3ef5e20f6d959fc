import CeleryProtocol
import OrderedCollections

/// Something that has happened to a process. Its events, in order, define its state.
package struct ProcessEvent: Sendable, Hashable {
    /// What has happened. The raw values are stored, and each kind gives its own meaning to the event's fields.
    package enum Kind: String, Sendable, Hashable, CaseIterable {
        /// The process has started. `value` is the input, and `until` the deadline. Calls are numbered from `former`
        /// on.
        case started
        /// The process has left its project's queue.
        case admitted
        /// An attempt began. `until` is its timeout.
        case began
        /// A step with `each` has evaluated its list, which is `value`.
        case listed
        /// A step begins with `value` items.
        case opened
        /// A job has succeeded. `value` is its result.
        case ended
        /// An attempt has failed. `until` is the time of the retry. Without it, the job has failed permanently.
        case failed
        /// An attempt has failed as with `failed`, but it may have taken effect.
        case lapsed
        /// A job was skipped. `text` is a `Note`.
        case skipped
        /// A `call` succeeded after the process had stopped waiting. With `former`, it needs compensation.
        case late
        /// A `call` in doubt has definitely failed, or a `former` success had no effect of its own.
        case dismissed
        /// `value` saves the values that the compensation of a job or a `call` refers to, before they change.
        case pinned
        /// The job's effect so far becomes a `former` job, with the fate in `text`.
        case retired
        /// An operator must decide about a `former` success.
        case held
        /// A `former` success gets the fate in `text`. For any other job, the delay before its next attempt is over.
        case released
        /// A loop begins the round `call`. `value` is the result of the previous round.
        case repeated
        /// A signal arrived (`text`) that no step was waiting for.
        case signalled
        /// A step took the oldest waiting signal whose name is `text`.
        case received
        /// Compensation begins. `status` is what the process becomes afterwards.
        case undoing
        /// An attempt to compensate a job began.
        case undoBegan
        /// An attempt to compensate a job failed. `until` is the time of the retry.
        case undoFailed
        /// The `undo` task of a subprocess has run. The subprocess itself is compensated next.
        case undoHalved
        /// A job is compensated.
        case undone
        /// An operator must act.
        case stuck
        /// A retry is due at once.
        case hastened
        /// A step starts again, not before `until`. With `value`, it drops its items, except those whose former
        /// indexes `value` lists for the new list.
        case reset
        /// The process continues after an operator's decision.
        case resumed
        /// The parent process compensates this one, by another call.
        case claimed
        /// The input was replaced with `value`.
        case corrected
        /// The process moves to the version in `text`.
        case migrated
        /// The new version lacks this step, or has another type of step under its name.
        case dropped
        /// `text` records what an operator did.
        case noted
        /// The steps of `finally` begin. `status` is what the process becomes afterwards.
        case finishing
        /// The process has ended with `status`. `value` is its output.
        case finished
        /// A process that has ended handles a late success.
        case reopened
        /// A process that was reopened has its final status again.
        case closed
    }

    /// Values of `text` that have a meaning for the state.
    package enum Note {
        /// An operator skipped or resolved the step.
        package static let manual = "by an operator"
        package static let condition = "its condition is false"
        package static let branch = "another branch was taken"
        package static let abandoned = "no longer needed"
        /// A reset step forgets the rounds of its loop.
        package static let restart = "from the first round"
    }

    package var kind: Kind
    package var step: String?
    package var item: Int?
    package var former: Int?
    package var call: Int?
    /// A deadline or the end of a delay, in milliseconds since 1970.
    package var until: Int?
    package var text: String?
    package var value: CeleryValue?
    /// The artifact that holds a large value.
    package var artifact: String?
    package var status: ProcessState.Status?
    /// The type of the error in `text`.
    package var type: ErrorType?
    /// The ID of the signal that caused the event.
    package var request: String?
    /// How deeply a subprocess is nested.
    package var depth: Int?

    package init(
        _ kind: Kind,
        _ job: Job? = nil,
        call: Int? = nil,
        until: Int? = nil,
        text: String? = nil,
        type: ErrorType? = nil,
        value: CeleryValue? = nil,
        status: ProcessState.Status? = nil
    ) {
        self.kind = kind
        step = job?.step
        item = job?.item
        former = job?.former
        self.call = call
        self.until = until
        self.text = text
        self.type = type
        self.value = value
        self.status = status
    }

    package var job: Job? { step.map { Job($0, item: item, former: former) } }

    // MARK: Stored form

    package var json: CeleryValue {
        var map: CeleryMap = ["event": .string(ArtifactMark.add(to: kind.rawValue, if: artifact != nil))]
        if let step { map["step"] = .string(step) }
        if let item { map["item"] = .int(item) }
        if let former { map["former"] = .int(former) }
        if let call { map["call"] = .int(call) }
        if let until { map["until"] = .int(until) }
        if let text { map["text"] = .string(text) }
        if let type {
            map["type"] = .string(type.name)
            map["bases"] = type.storedBases
        }
        if let request { map["request"] = .string(request) }
        if let depth { map["depth"] = .int(depth) }
        if let status { map["status"] = .string(status.rawValue) }
        if let value { map["value"] = value }
        if let artifact { map["artifact"] = .string(artifact) }
        return .map(map)
    }

    /// Reads a stored event. Returns nil for a kind that this version does not know.
    package init?(json: CeleryValue) {
        guard let kind = json["event"]?.stringValue.map(ArtifactMark.strip).flatMap(Kind.init) else { return nil }
        self.init(kind)
        step = json["step"]?.stringValue
        item = json["item"]?.intValue
        call = json["call"]?.intValue
        until = json["until"]?.intValue
        text = json["text"]?.stringValue
        value = json["value"]
        artifact = json["artifact"]?.stringValue
        type = ErrorType(stored: json["type"], bases: json["bases"])
        request = json["request"]?.stringValue
        former = json["former"]?.intValue
        depth = json["depth"]?.intValue
        status = json["status"]?.stringValue.flatMap(ProcessState.Status.init)
    }
}
