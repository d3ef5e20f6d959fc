/// The last checkpoint of each task. A later start fences off the earlier ones.
package protocol CheckpointLedger: Sendable {
    /// - Throws: `CheckpointError`, or the store's error.
    func write(_ bytes: [UInt8], of id: String, by writer: CheckpointWriter) async throws
    /// From now on, writes of earlier starts are rejected.
    func read(of id: String, by writer: CheckpointWriter) async throws -> (bytes: [UInt8]?, after: String)
    func drop(_ id: String) async throws
    /// Keeps the checkpoint, and lets any later message with this ID use it.
    func unfence(_ id: String) async throws
}

/// One start of a task, as the store of checkpoints sees it.
package struct CheckpointWriter: Sendable, Hashable {
    /// The number of the start, or the fence of the lease.
    package var fence: Int
    /// Nil for a run without a lease.
    var leaseKey: String?
    /// Tells checkpoints with equal values apart, for the names of session writes. A write stores it with the checkpoint. A read
    /// stores it only if there is none yet.
    package var after = ""
    /// Orders the writes of this process, because one that has timed out may still arrive after the next.
    package var serial = 0

    package init(fence: Int, leaseKey: String? = nil) {
        self.fence = fence
        self.leaseKey = leaseKey
    }
}
