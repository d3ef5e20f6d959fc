/// The table of a process's former jobs: attempts in doubt, late successes, and earlier rounds of a loop.
///
/// Each is stored under a serial number, which is `Job.former` in its key.
///
/// A former job is *active* while it may still need a timer, a report or a compensation. It is *dormant* if nothing can
/// happen to it before the whole process is compensated. A long loop leaves a dormant job in each round, so those are
/// kept apart in pages, and a transition neither reads nor copies them.
package struct FormerJobs: Sendable, Hashable {
    private static let pageSize = 64

    private struct Page: Sendable, Hashable {
        private(set) var entries: [Int: FormerJob] = [:]
        /// The highest rank among the entries. It is cached so that `lastDormant` need not read every page's entries.
        private(set) var topRank = 0

        mutating func set(_ job: FormerJob?, at number: Int) {
            entries[number] = job
            topRank = entries.values.reduce(0) { max($0, $1.state.rank) }
        }
    }

    /// The active jobs, by number.
    private var active: [Int: FormerJob] = [:]
    /// The pages of dormant jobs, by page number.
    private var dormant: [Int: Page] = [:]
    private(set) var count = 0

    subscript(number: Int) -> FormerJob? {
        get { active[number] ?? dormant[number / Self.pageSize]?.entries[number] }
        set {
            remove(number)
            if let newValue { insert(newValue, at: number) }
        }
    }

    private mutating func insert(_ job: FormerJob, at number: Int) {
        count += 1
        if job.isDormant {
            dormant[number / Self.pageSize, default: Page()].set(job, at: number)
        } else {
            active[number] = job
        }
    }

    private mutating func remove(_ number: Int) {
        guard self[number] != nil else { return }
        count -= 1
        guard active.removeValue(forKey: number) == nil else { return }

        let pageNumber = number / Self.pageSize
        guard var page = dormant[pageNumber] else { return }
        page.set(nil, at: number)
        dormant[pageNumber] = page.entries.isEmpty ? nil : page
    }

    private var allEntries: [(key: Int, value: FormerJob)] { Array(active) + dormant.values.flatMap(\.entries) }

    /// All former jobs. Like the other lists of this type, it is in the order of their numbers.
    package var values: [FormerJob] { allEntries.sorted { $0.key < $1.key }.map(\.value) }

    /// The keys with which ``ProcessState`` finds all former jobs.
    var keys: [Job] { Self.keys(of: allEntries) }

    /// The keys of the active former jobs.
    var activeKeys: [Job] { active.isEmpty ? [] : Self.keys(of: active) }

    /// The dormant job that ended last.
    var lastDormant: Job? {
        guard let page = dormant.values.max(by: { $0.topRank < $1.topRank }) else { return nil }
        return Self.keys(of: page.entries.filter { $0.value.state.rank == page.topRank }).first
    }

    /// Whether any active former job matches.
    func hasActive(where matches: (FormerJob) -> Bool) -> Bool { active.values.contains(where: matches) }

    /// The earliest timeout or retry of a compensation, or `Int.max` if there is none.
    var due: Int { active.values.reduce(.max) { min($0, $1.state.due ?? .max) } }

    private static func keys(of entries: some Sequence<(key: Int, value: FormerJob)>) -> [Job] {
        entries.sorted { $0.key < $1.key }.map { number, former in
            Job(former.job.step, item: former.job.item, former: number)
        }
    }
}

extension FormerJob {
    /// Whether nothing can happen to the job until the whole process is compensated.
    fileprivate var isDormant: Bool {
        fate == .kept && state.pins != nil && (state.status == .done || state.status == .failed)
    }
}
