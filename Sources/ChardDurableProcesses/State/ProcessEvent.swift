import CeleryProtocol
import OrderedCollections

/// Something that has happened to a process. Its events, one after the other, are all that is known of it.
package struct ProcessEvent: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable, CaseIterable {
        /// The process was asked for: `value` has the input.
        case started
        /// It had waited for its turn.
        case admitted
        /// A try of a job began. `until`: when its time is over.
        case began
        /// A step goes over a list of so many items (`value`).
        case opened
        case ended
        /// `until`: when it is tried again; none: it has failed for good.
        case failed
        /// As `failed`, but nobody knows whether it has had an effect.
        case lapsed
        case skipped
        /// A signal came (`text`) that no step waited for yet.
        case signalled
        /// A step took the first of them.
        case received
        /// From now on all is undone; `status` is what the process becomes then.
        case undoing
        case undoBegan
        case undoFailed
        case undone
        /// Somebody must decide.
        case stuck
        /// What waited to be tried again is tried at once.
        case hastened
        /// A step begins anew.
        case reset
        /// The process goes on after somebody has decided.
        case resumed
        /// The process that this one is a part of undoes it, by another call.
        case claimed
        /// Other input: `value`.
        case corrected
        /// Somebody did something: `text`.
        case noted
        /// The process is over: `status`, and `value`, what it returns.
        case finished
    }

    package var kind: Kind
    package var step: String?
    package var item: Int?
    package var call: Int?
    /// Milliseconds since 1970.
    package var until: Int?
    package var text: String?
    package var value: CeleryValue?
    /// Where the value is kept instead, when it is large.
    package var artifact: String?
    package var status: ProcessState.Status?

    package init(
        _ kind: Kind,
        _ job: Job? = nil,
        call: Int? = nil,
        until: Int? = nil,
        text: String? = nil,
        value: CeleryValue? = nil,
        status: ProcessState.Status? = nil
    ) {
        (self.kind, step, item, self.call) = (kind, job?.step, job?.item, call)
        (self.until, self.text, self.value, self.status) = (until, text, value, status)
    }

    package var job: Job? { step.map { Job($0, item: item) } }

    // MARK: As it is stored

    package var json: CeleryValue {
        var map: CeleryMap = ["event": .string(ArtifactMark.add(to: kind.rawValue, if: artifact != nil))]
        if let step { map["step"] = .string(step) }
        if let item { map["item"] = .int(item) }
        if let call { map["call"] = .int(call) }
        if let until { map["until"] = .int(until) }
        if let text { map["text"] = .string(text) }
        if let status { map["status"] = .string(status.rawValue) }
        if let value { map["value"] = value }
        if let artifact { map["artifact"] = .string(artifact) }
        return .map(map)
    }

    /// Nil for what this version does not know.
    package init?(json: CeleryValue) {
        guard let kind = json["event"]?.stringValue.map(ArtifactMark.strip).flatMap(Kind.init) else { return nil }
        self.init(kind)
        (step, item, call) = (json["step"]?.stringValue, json["item"]?.intValue, json["call"]?.intValue)
        (until, text, value) = (json["until"]?.intValue, json["text"]?.stringValue, json["value"])
        artifact = json["artifact"]?.stringValue
        status = json["status"]?.stringValue.flatMap(ProcessState.Status.init)
    }
}
