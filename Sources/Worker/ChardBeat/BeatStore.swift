import CeleryProtocol

/// Remembers when each entry ran last, and which runs were begun but perhaps not sent.
///
/// All writes name a lease and are refused, `BeatError.fenced`, once a later one has begun.
package protocol BeatStore: Sendable {
    /// Makes this lease the only one that may write, and tells what is remembered.
    func begin(_ lease: LeaderLease) async throws -> BeatMemory

    /// Remembers a run as begun, in one step: the last run of the entry is now `time`, and its sending is pending.
    ///
    /// - Returns: false when the entry's last run is not before `time`; then nothing has changed.
    func claim(_ entry: String, at time: Timestamp, fingerprint: String, lease: LeaderLease) async throws -> Bool

    /// Forgets that the run is pending: the broker has it.
    func confirm(_ entry: String, at time: Timestamp) async throws

    /// Counts the entry from `time` on, as if it had run then.
    ///
    /// - Parameter importMark: Nothing changes if there has been an import since this mark was read. Empty before the
    ///   first import, and nil to reset in any case.
    func reset(_ entry: String, to time: Timestamp, fingerprint: String, importMark: String?, lease: LeaderLease)
        async throws

    /// Forgets from when a disabled entry counts. `importMark` is as for `reset`.
    func forget(_ entry: String, importMark: String?, lease: LeaderLease) async throws

    /// The entries that somebody has paused.
    func pauses() async throws -> [String: BeatPause]

    /// The entries that were set while beats run, as `LiveEntry` writes them, by name.
    func liveEntries() async throws -> [String: String]

    /// Changes whenever an import has set a last run.
    func importMark() async throws -> String?

    /// The entry's `CurrentRun`, as it is stored.
    func currentRun(of entry: String) async throws -> String?

    /// Replaces it, unless it has changed. This needs no lease.
    func swapCurrentRun(of entry: String, from old: String?, to new: String?) async throws -> Bool

    /// The grids of all intervals that the entry has had, the oldest first.
    func allGrids(of entry: String) async throws -> [IntervalGrid]

    func add(_ grid: IntervalGrid, of entry: String) async throws

    /// What is remembered, for those who only look.
    func memory() async throws -> BeatMemory
}

/// What a store remembers, by the names of the entries.
package struct BeatMemory: Sendable, Hashable {
    /// A last run and the schedule by which it came (``BeatEntry/fingerprint``).
    package struct Run: Sendable, Hashable {
        package var time: Timestamp
        package var fingerprint: String
    }

    /// From when on each entry counts: its last run, or when it was first seen or changed.
    package var last: [String: Run] = [:]
    /// When each entry was really begun last; nil: never. Missing: nobody remembers.
    package var begun: [String: Timestamp?] = [:]
    /// The times of runs that were begun and not confirmed.
    package var pending: [String: Timestamp] = [:]
}
