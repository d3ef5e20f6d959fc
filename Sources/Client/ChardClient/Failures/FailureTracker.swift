import ChardIO
import Logging
import Synchronization

/// What keeps a process from doing its work, as its health tells it, and as its log does: at the start, now and then, and at
/// the end.
///
/// Whoever tries again tells of each failure. A trouble that nobody has told of for a while is over.
package final class Troubles: Sendable {
    private struct Trouble {
        var text: String
        var isMending: Bool
        var isBypassed: Bool
        var began: MonotonicTime
        var last: MonotonicTime
        var nextLine: MonotonicTime
        var pause = Duration.seconds(60)
    }

    /// Longer than the longest pause between two attempts.
    private static let memory: Int64 = 15_000_000_000
    /// What passes by itself takes no longer, usually.
    private static let patience: Int64 = 10_000_000_000
    private static let most = 20

    private let logger: Logger
    private let state = Mutex<[String: Trouble]>([:])

    package init(logger: Logger) { self.logger = logger }

    /// Something failed and is tried again.
    ///
    /// - Parameters:
    ///   - what: Was attempted; for the log.
    ///   - error: Its text tells one trouble from another.
    ///   - isBypassed: The work is done in another way meanwhile, which is not as good.
    package func note(_ what: @autoclosure () -> String, _ error: any Error, isBypassed: Bool = false) {
        let now = MonotonicTime.now
        let text = "\(error)"
        let line = state.withLock { troubles -> String? in
            if var trouble = troubles[text] {
                trouble.last = now
                defer { troubles[text] = trouble }
                guard now >= trouble.nextLine else { return nil }
                trouble.nextLine = now.advanced(by: trouble.pause)
                trouble.pause = min(trouble.pause * 2, .seconds(600))
                return
                    """
                    \(what()): \(trouble.text); still failing after \
                    \(now.nanoseconds(since: trouble.began) / 1_000_000_000) s
                    """
            }
            // Errors that name a message each would have no end.
            guard troubles.count < Self.most else { return nil }
            var remedy = ""
            let kind = ErrorKind(error)
            if case .mending(let how) = kind, !how.isEmpty { remedy = "; \(how)" }
            troubles[text] = Trouble(
                text: text + remedy,
                isMending: kind.isMending,
                isBypassed: isBypassed,
                began: now,
                last: now,
                nextLine: now.advanced(by: .seconds(60))
            )
            return "\(what()): \(text)\(remedy)" + (isBypassed ? "" : "; trying again until it works")
        }
        if let line { logger.error("\(line)") }
    }

    /// Says what is over; to be called every few seconds.
    package func review() {
        let now = MonotonicTime.now
        let over = state.withLock { troubles in
            let over = troubles.filter { now.nanoseconds(since: $0.value.last) > Self.memory }
            for text in over.keys { troubles[text] = nil }
            return over
        }
        for trouble in over.values {
            let seconds = trouble.last.nanoseconds(since: trouble.began) / 1_000_000_000
            logger.notice("recovered after \(seconds) s: \(trouble.text)")
        }
    }

    /// What somebody must mend fails at once, the rest after a while.
    package var verdict: ProcessHealth.Verdict {
        let now = MonotonicTime.now
        let present = state.withLock { troubles in
            troubles.values.filter { now.nanoseconds(since: $0.last) <= Self.memory }
        }
        let lasting = present.filter { $0.isMending || now.nanoseconds(since: $0.began) > Self.patience }
        let first = lasting.min {
            ($0.isBypassed ? 1 : 0, $0.began.nanoseconds) < ($1.isBypassed ? 1 : 0, $1.began.nanoseconds)
        }
        guard let first else { return .fine }
        return first.isBypassed ? .impaired(first.text) : .failing(first.text)
    }
}
