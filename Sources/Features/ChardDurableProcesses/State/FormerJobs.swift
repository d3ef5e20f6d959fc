/// The former jobs of a process, by a number that no call has.
///
/// A loop leaves one behind in each round. Those are dormant until the process is compensated, and are stored in
/// pages, so that a transition neither reads nor copies them.
package struct FormerJobs: Sendable, Hashable {
    private static let pageSize = 64

    private struct Page: Sendable, Hashable {
        var entries: [Int: FormerJob] = [:]
        /// The highest rank among the entries.
        var topRank = 0
    }

    /// The former jobs that are not dormant, by number.
    private var active: [Int: FormerJob] = [:]
    /// The pages of dormant jobs, by page number.
    private var dormant: [Int: Page] = [:]
    private(set) var count = 0

    subscript(number: Int) -> FormerJob? {
        get { active[number] ?? dormant[number / Self.pageSize]?.entries[number] }
        set {
            if self[number] != nil { count -= 1 }
            if newValue != nil { count += 1 }

            let isDormant = newValue?.isDormant == true
            active[number] = isDormant ? nil : newValue

            let pageNumber = number / Self.pageSize
            var page = dormant[pageNumber] ?? Page()
            guard isDormant || page.entries[number] != nil else { return }
            page.entries[number] = isDormant ? newValue : nil
            page.topRank = page.entries.values.reduce(0) { max($0, $1.state.rank) }
            dormant[pageNumber] = page.entries.isEmpty ? nil : page
        }
    }

    /// All former jobs. Like the other lists of this type, it is in the order of their numbers.
    package var values: [FormerJob] { all.compactMap(\.former).compactMap { self[$0] } }

    /// The keys with which ``ProcessState`` finds all former jobs.
    var all: [Job] { Self.jobs(Array(active) + dormant.values.flatMap(\.entries)) }

    /// The keys of the former jobs that are not dormant.
    var current: [Job] { active.isEmpty ? [] : Self.jobs(active) }

    /// The dormant job that ended last.
    var lastDormant: Job? {
        guard let page = dormant.values.max(by: { $0.topRank < $1.topRank }) else { return nil }
        return Self.jobs(page.entries.filter { $0.value.state.rank == page.topRank }).first
    }

    /// Whether a former job that is not dormant matches.
    func hasCurrent(where matches: (FormerJob) -> Bool) -> Bool { active.values.contains(where: matches) }

    /// The earliest timeout or retry of a compensation, or `Int.max` if there is none.
    var due: Int { active.values.reduce(.max) { min($0, $1.state.due ?? .max) } }

    private static func jobs(_ entries: some Sequence<(key: Int, value: FormerJob)>) -> [Job] {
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
