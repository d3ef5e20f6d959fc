/// The jobs of a step with `each`.
///
/// They are stored in chunks with a summary each, so that a transition neither reads nor copies all of them.
package struct ItemStates: Sendable, Hashable, RandomAccessCollection, MutableCollection {
    private static let chunkSize = 32

    /// What a range of items contains.
    struct Summary: Sendable, Hashable {
        var running = 0
        /// Items that have not started, or wait for a retry.
        var waiting = 0
        var resting = 0
        /// Those of them that wait for no time.
        var ready = 0
        var failed = 0
        var done = 0
        /// The earliest timeout, and the earliest time at which an item or its compensation may start again.
        var timeout = Int.max
        var restart = Int.max
        /// The range of the calls whose reports are awaited.
        var firstCall = Int.max
        var lastCall = 0
        /// The highest rank of an item that needs compensation.
        var topRank = -1

        fileprivate mutating func add(_ job: borrowing JobState) {
            switch job.status {
            case .running: running += 1
            case .pending, .resting:
                (waiting, ready) = (waiting + 1, ready + (job.due == nil ? 1 : 0))
                if job.status == .resting { resting += 1 }
            case .failed: failed += 1
            case .done: done += 1
            default: break
            }
            if let call = job.awaitedCall {
                (firstCall, lastCall) = (Swift.min(firstCall, call), Swift.max(lastCall, call))
                timeout = Swift.min(timeout, job.due ?? .max)
            } else {
                restart = Swift.min(restart, job.due ?? .max)
            }
            if job.needsUndoing { topRank = Swift.max(topRank, job.rank) }
        }

        fileprivate mutating func add(_ other: Summary) {
            (running, waiting, ready) = (running + other.running, waiting + other.waiting, ready + other.ready)
            (resting, failed, done) = (resting + other.resting, failed + other.failed, done + other.done)
            (timeout, restart) = (Swift.min(timeout, other.timeout), Swift.min(restart, other.restart))
            (firstCall, lastCall) = (Swift.min(firstCall, other.firstCall), Swift.max(lastCall, other.lastCall))
            topRank = Swift.max(topRank, other.topRank)
        }
    }

    /// A node of a tree whose leaves hold the jobs.
    private struct Node: Sendable, Hashable {
        var jobs: [JobState] = []
        var children: [Node] = []
        /// The jobs below each child.
        var span = 1
        var summary = Summary()

        init(_ all: ArraySlice<JobState>, span: Int) {
            self.span = span
            if span == 1 {
                jobs = Array(all)
            } else {
                children = stride(from: all.startIndex, to: all.endIndex, by: span).map {
                    Node(all[$0..<Swift.min($0 + span, all.endIndex)], span: span / ItemStates.chunkSize)
                }
            }
            summarize()
        }

        func job(at index: Int) -> JobState { span == 1 ? jobs[index] : children[index / span].job(at: index % span) }

        mutating func set(_ job: JobState, at index: Int) {
            if span == 1 { jobs[index] = job } else { children[index / span].set(job, at: index % span) }
            summarize()
        }

        private mutating func summarize() {
            var summary = Summary()
            for index in jobs.indices { summary.add(jobs[index]) }
            for index in children.indices { summary.add(children[index].summary) }
            self.summary = summary
        }

        func search(_ offset: Int, _ matches: (Summary) -> Bool, _ limit: Int, _ found: inout [Int]) {
            guard matches(summary) else { return }
            for index in jobs.indices where found.count < limit {
                var one = Summary()
                one.add(jobs[index])
                if matches(one) { found.append(offset + index) }
            }
            for index in children.indices where found.count < limit {
                children[index].search(offset + index * span, matches, limit, &found)
            }
        }
    }

    private var root: Node
    package let endIndex: Int

    package init(_ jobs: [JobState] = []) {
        var span = 1
        while span * Self.chunkSize < jobs.count { span *= Self.chunkSize }
        root = Node(jobs[...], span: span)
        endIndex = jobs.count
    }

    package var startIndex: Int { 0 }

    package subscript(index: Int) -> JobState {
        get { root.job(at: index) }
        set { root.set(newValue, at: index) }
    }

    var summary: Summary { root.summary }

    /// The first items whose summary matches. `matches` must also hold for every range that contains such an item.
    func search(limit: Int = .max, where matches: (Summary) -> Bool) -> [Int] {
        var found: [Int] = []
        root.search(0, matches, limit, &found)
        return found
    }
}
