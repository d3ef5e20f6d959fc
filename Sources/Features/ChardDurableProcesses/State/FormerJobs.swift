/// The former jobs of a process, by a number that no call has.
///
/// A loop leaves one behind in each round. Those are dormant until the process is compensated, and are stored in
/// pages, so that a transition neither reads nor copies them.
package struct FormerJobs: Sendable, Hashable {
    private static let pageSize = 64

    private struct Page: Sendable, Hashable {
        var entries: [Int: FormerJob] = [:]
        var topRank = 0
    }

    private var awake: [Int: FormerJob] = [:]
    private var dormant: [Int: Page] = [:]
    private(set) var count = 0

    subscript(number: Int) -> FormerJob? {
        get { awake[number] ?? dormant[number / Self.pageSize]?.entries[number] }
        set {
            count += (newValue == nil ? 0 : 1) - (self[number] == nil ? 0 : 1)
            let isDormant = newValue?.isDormant == true
            awake[number] = isDormant ? nil : newValue
            var page = dormant[number / Self.pageSize] ?? Page()
            guard isDormant || page.entries[number] != nil else { return }
            page.entries[number] = isDormant ? newValue : nil
            page.topRank = page.entries.values.reduce(0) { max($0, $1.state.rank) }
            dormant[number / Self.pageSize] = page.entries.isEmpty ? nil : page
        }
    }

    /// In the order of their numbers, as all lists here.
    package var values: [FormerJob] { all.compactMap { $0.former.flatMap { self[$0] } } }

    var all: [Job] { Self.jobs(Array(awake) + dormant.values.flatMap(\.entries)) }

    /// Those that are not dormant.
    var current: [Job] { awake.isEmpty ? [] : Self.jobs(awake) }

    /// The dormant one that ended last.
    var lastDormant: Job? {
        guard let page = dormant.values.max(by: { $0.topRank < $1.topRank }) else { return nil }
        return Self.jobs(page.entries.filter { $0.value.state.rank == page.topRank }).first
    }

    /// Whether one that is not dormant matches.
    func hasCurrent(where matches: (FormerJob) -> Bool) -> Bool { awake.values.contains(where: matches) }

    /// The earliest timeout or retry of a compensation.
    var due: Int { awake.values.reduce(.max) { min($0, $1.state.due ?? .max) } }

    private static func jobs(_ entries: some Sequence<(key: Int, value: FormerJob)>) -> [Job] {
        entries.sorted { $0.key < $1.key }.map { Job($1.job.step, item: $1.job.item, former: $0) }
    }
}

extension FormerJob {
    fileprivate var isDormant: Bool {
        fate == .kept && state.pins != nil && (state.status == .done || state.status == .failed)
    }
}
