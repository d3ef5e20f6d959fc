/// They are stored in a tree whose nodes summarize their jobs, so that a transition neither reads nor copies all of
/// them.
package struct ItemStates: Sendable, Hashable, RandomAccessCollection, MutableCollection {
    /// The maximum number of jobs in a leaf, and of children of any other node.
    private static let chunkSize = 32

    /// What a range of items contains.
    struct Summary: Sendable, Hashable {
        var running = 0
        /// Items that have not started, or wait for a retry.
        var waiting = 0
        /// The waiting items that wait for a retry.
        var resting = 0
        /// The waiting items that have no delay.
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
                waiting += 1
                if job.due == nil { ready += 1 }
                if job.status == .resting { resting += 1 }
            case .failed: failed += 1
            case .done: done += 1
            default: break
            }

            if let call = job.awaitedCall {
                firstCall = Swift.min(firstCall, call)
                lastCall = Swift.max(lastCall, call)
                timeout = Swift.min(timeout, job.due ?? .max)
            } else {
                restart = Swift.min(restart, job.due ?? .max)
            }
            if job.needsUndoing { topRank = Swift.max(topRank, job.rank) }
        }

        fileprivate mutating func add(_ other: Summary) {
            running += other.running
            waiting += other.waiting
            resting += other.resting
            ready += other.ready
            failed += other.failed
            done += other.done
            timeout = Swift.min(timeout, other.timeout)
            restart = Swift.min(restart, other.restart)
            firstCall = Swift.min(firstCall, other.firstCall)
            lastCall = Swift.max(lastCall, other.lastCall)
            topRank = Swift.max(topRank, other.topRank)
        }
    }

    /// A node of a tree whose leaves hold the jobs.
    private struct Node: Sendable, Hashable {
        var jobs: [JobState] = []
        var children: [Node] = []
        /// The number of jobs below each child. It is 1 in a leaf.
        var span = 1
        var summary = Summary()

        init(_ all: ArraySlice<JobState>, span: Int) {
            self.span = span
            if span == 1 {
                jobs = Array(all)
            } else {
                children = stride(from: all.startIndex, to: all.endIndex, by: span).map { start in
                    let end = Swift.min(start + span, all.endIndex)
                    return Node(all[start..<end], span: span / ItemStates.chunkSize)
                }
            }
            summarize()
        }

        private var isLeaf: Bool { span == 1 }

        func job(at index: Int) -> JobState { isLeaf ? jobs[index] : children[index / span].job(at: index % span) }

        mutating func set(_ job: JobState, at index: Int) {
            if isLeaf {
                jobs[index] = job
            } else {
                children[index / span].set(job, at: index % span)
            }
            summarize()
        }

        private mutating func summarize() {
            var summary = Summary()
            for index in jobs.indices { summary.add(jobs[index]) }
            for index in children.indices { summary.add(children[index].summary) }
            self.summary = summary
        }

        /// Appends the indexes of matching jobs until there are `limit`. `offset` is the index of this node's first
        /// job.
        func search(offset: Int, limit: Int, into indexes: inout [Int], where matches: (Summary) -> Bool) {
            guard matches(summary) else { return }
            for index in jobs.indices where indexes.count < limit {
                var itemSummary = Summary()
                itemSummary.add(jobs[index])
                if matches(itemSummary) { indexes.append(offset + index) }
            }
            for index in children.indices where indexes.count < limit {
                children[index].search(offset: offset + index * span, limit: limit, into: &indexes, where: matches)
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

    /// The indexes of the first items whose summary matches. `matches` must also hold for every range that contains
    /// such an item.
    func search(limit: Int = .max, where matches: (Summary) -> Bool) -> [Int] {
        var indexes: [Int] = []
        root.search(offset: 0, limit: limit, into: &indexes, where: matches)
        return indexes
    }
}
