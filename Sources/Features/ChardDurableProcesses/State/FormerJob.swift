import CeleryProtocol

/// An earlier attempt or round of a job, whose effect may have to be compensated on its own.
package struct FormerJob: Sendable, Hashable {
    package enum Fate: String, Sendable, Hashable {
        /// A late success. What happens to it depends on the job's current attempt.
        case undecided
        /// It is compensated now.
        case unwanted
        /// It is compensated only with the whole process.
        case kept
        /// An operator must decide, because its compensation might undo a wanted success instead.
        case held
    }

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
    /// As in `JobState`.
    var firstCall: Int
    var pins: CeleryMap?
}

/// Those attempts by call, in pages, so that a transition does not copy all of them.
struct UnsettledCalls: Sendable, Hashable {
    private static let pageSize = 64

    private var pages: [Int: [Int: UnsettledCall]] = [:]

    var isEmpty: Bool { pages.isEmpty }

    var all: [(call: Int, attempt: UnsettledCall)] { pages.values.joined().map { ($0, $1) }.sorted { $0.0 < $1.0 } }

    subscript(call: Int) -> UnsettledCall? {
        get { pages[call / Self.pageSize]?[call] }
        set {
            let page = call / Self.pageSize
            pages[page, default: [:]][call] = newValue
            if pages[page]?.isEmpty == true { pages[page] = nil }
        }
    }
}
