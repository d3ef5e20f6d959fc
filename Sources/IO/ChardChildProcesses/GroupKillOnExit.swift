import Glibc

/// Has the kernel kill a process group when this process dies, even by SIGKILL.
///
/// Closing one end of a pipe sends the other end's I/O signal to its owner (fcntl(2), `F_SETOWN` and `F_SETSIG`). This
/// process holds both ends, and both are set up, so the order in which the kernel closes them does not matter.
struct GroupKillOnExit {
    /// `F_SETSIG`, which Glibc's module does not export.
    private static let setSignal: Int32 = 10

    private let group: Int32
    private let ends: [Int32]

    /// Returns nil if there are no descriptors left.
    init?(group: Int32) {
        guard let pipe = Descriptors.pipe() else { return nil }
        self.group = group
        ends = [pipe.read, pipe.write]
        for end in ends {
            guard fcntl(end, Self.setSignal, SIGKILL) == 0, fcntl(end, F_SETOWN, -group) == 0 else { continue }
            _ = fcntl(end, F_SETFL, O_ASYNC)
        }
    }

    var isGroupEmpty: Bool { kill(-group, 0) < 0 && errno == ESRCH }

    /// Closes the pipe, which kills the group if `killing` is true. Call it only once.
    func close(killing: Bool) {
        if !killing {
            for end in ends { _ = fcntl(end, F_SETFL, 0) }
        }
        for end in ends { Descriptors.close(end) }
    }
}
