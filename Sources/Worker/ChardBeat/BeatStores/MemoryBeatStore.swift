import CeleryProtocol
import Synchronization

/// Remembers until the process ends (`--no-lock`).
final class MemoryBeatStore: BeatStore {
    private let state = Mutex(BeatMemory())
    private let current = Mutex<[String: String]>([:])
    private let grids = Mutex<[String: [IntervalGrid]]>([:])

    /// Remembers this and nothing else.
    func adopt(_ memory: BeatMemory) { state.withLock { $0 = memory } }

    func begin(_ lease: LeaderLease) -> BeatMemory { memory() }

    func claim(_ entry: String, at time: Timestamp, fingerprint: String, lease: LeaderLease) -> Bool {
        state.withLock { memory in
            if let last = memory.last[entry], last.time >= time { return false }
            memory.last[entry] = BeatMemory.Run(time: time, fingerprint: fingerprint)
            memory.pending[entry] = time
            memory.begun[entry] = .some(time)
            return true
        }
    }

    func confirm(_ entry: String, at time: Timestamp) {
        state.withLock { if $0.pending[entry] == time { $0.pending[entry] = nil } }
    }

    func reset(_ entry: String, to time: Timestamp, fingerprint: String, importMark: String? = nil, lease: LeaderLease) {
        state.withLock { memory in
            if memory.begun[entry] == nil { memory.begun[entry] = .some(memory.last[entry]?.time) }
            memory.last[entry] = BeatMemory.Run(time: time, fingerprint: fingerprint)
        }
    }

    func forget(_ entry: String, importMark: String? = nil, lease: LeaderLease) {
        state.withLock {
            $0.last[entry] = nil
            $0.pending[entry] = nil
        }
    }

    /// Nobody else can reach it.
    func pauses() -> [String: BeatPause] { [:] }
    func liveEntries() -> [String: String] { [:] }

    func importMark() -> String? { nil }

    func currentRun(of entry: String) -> String? { current.withLock { $0[entry] } }

    func swapCurrentRun(of entry: String, from old: String?, to new: String?) -> Bool {
        current.withLock { runs in
            guard runs[entry] == old else { return false }
            runs[entry] = new
            return true
        }
    }

    func allGrids(of entry: String) -> [IntervalGrid] { grids.withLock { $0[entry] ?? [] } }

    func add(_ grid: IntervalGrid, of entry: String) { grids.withLock { $0[entry, default: []].append(grid) } }

    func memory() -> BeatMemory { state.withLock { $0 } }
}
