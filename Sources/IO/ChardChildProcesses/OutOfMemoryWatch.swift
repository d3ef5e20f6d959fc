import ChardIO
import Synchronization

/// Follows the out-of-memory kills in this process's cgroup, from its first use on.
final class OutOfMemoryWatch: Sendable {
    static let shared = OutOfMemoryWatch()

    private let group: ControlGroup
    private let kills: Mutex<OutOfMemoryKills>

    private init() {
        let group = ControlGroup.own
        self.group = group
        kills = Mutex(OutOfMemoryKills(count: group.outOfMemoryKills))
        Task.detached { [self] in
            while (try? await Tick.sleep(atMost: OutOfMemoryKills.interval)) != nil {
                kills.withLock { $0.update(count: group.outOfMemoryKills, at: .now) }
            }
        }
    }

    /// Returns whether the kernel has probably killed a process for lack of memory.
    ///
    /// Call it once for each process that died of a SIGKILL that this process did not send.
    func explainsKill() -> Bool { kills.withLock { $0.claim(count: group.outOfMemoryKills, at: .now) } }
}
