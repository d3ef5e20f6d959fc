import CeleryProtocol

/// An earlier attempt or round of a job, whose effect may have to be compensated on its own.
package struct FormerJob: Sendable, Hashable {
    /// What happens to the effect of a former job.
    package enum Fate: String, Sendable, Hashable {
        /// A late success, whose fate depends on the job's current attempt.
        case undecided
        /// The job is compensated now.
        case unwanted
        /// The job is compensated only with the whole process.
        case kept
        /// An operator must decide, because its compensation might undo a wanted success instead.
        case held
    }

    /// The step or item whose earlier attempt or round this is.
    package var job: Job
    package var state: JobState
    package var fate: Fate
}

/// An attempt that has not succeeded so far. Its success can still be reported: it may be running past its timeout,
/// or have been delivered twice.
struct UnsettledCall: Sendable, Hashable {
    var job: Job
    /// Whether no definite failure was reported.
    var isInDoubt: Bool
    /// The job's `firstCall` and `pins` at the time of this attempt.
    var firstCall: Int
    var pins: CeleryMap?
}

/// The unsettled attempts of a process, by call. They are stored in pages, so that a transition does not copy all of
/// them.
struct UnsettledCalls: Sendable, Hashable {
    private static let pageSize = 64

    private var pages: [Int: [Int: UnsettledCall]] = [:]

    var isEmpty: Bool { pages.isEmpty }

    /// All attempts, in the order of their calls.
    var all: [(call: Int, attempt: UnsettledCall)] {
        let entries = pages.values.joined().map { (call: $0.key, attempt: $0.value) }
        return entries.sorted { $0.call < $1.call }
    }

    subscript(call: Int) -> UnsettledCall? {
        get { pages[call / Self.pageSize]?[call] }
        set {
            let page = call / Self.pageSize
            pages[page, default: [:]][call] = newValue
            if pages[page]?.isEmpty == true { pages[page] = nil }
        }
    }
}
