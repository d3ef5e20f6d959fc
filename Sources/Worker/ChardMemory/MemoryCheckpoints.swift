import ChardClient
import ChardStores

/// Tasks' checkpoints in memory. As in Redis, a later start of a task fences off the earlier ones.
struct MemoryCheckpoints: CheckpointLedger {
    typealias Stored = (bytes: [UInt8]?, after: String)

    let results: MemoryResults
    /// The maximum size of a checkpoint in bytes.
    let limit: Int

    func write(_ bytes: [UInt8], of id: String, by writer: CheckpointWriter) async throws {
        guard bytes.count <= limit else { throw CheckpointError.tooLarge(bytes.count, limit: limit) }
        _ = try await access(id, by: writer, writing: bytes)
    }

    func read(of id: String, by writer: CheckpointWriter) async throws -> Stored {
        try await access(id, by: writer, writing: nil)
    }

    func drop(_ id: String) async throws { try await results.perform { state, _ in state.dropCheckpoint(of: id) } }

    func unfence(_ id: String) async throws {
        try await results.perform { state, _ in state.checkpoints[id]?.fence = 0 }
    }

    /// Raises the checkpoint's fence to the writer's, stores the new bytes if there are any, and returns the former
    /// ones.
    ///
    /// - Throws: `CheckpointError.superseded` if a later start has used the checkpoint.
    private func access(_ id: String, by writer: CheckpointWriter, writing newBytes: [UInt8]?) async throws -> Stored {
        let reply: Stored? = try await results.perform { state, _ in
            let stored = state.checkpoints[id]
            if let stored, stored.fence > writer.fence { return .none }

            // A write replaces the mark `after`, but a read sets it only if there is none.
            var after = writer.after
            if newBytes == nil, let stored { after = stored.after }

            let bytes = newBytes ?? stored?.bytes
            state.checkpoints[id] = MemoryResults.State.Checkpoint(fence: writer.fence, bytes: bytes, after: after)
            return (stored?.bytes, after)
        }
        guard let reply else { throw CheckpointError.superseded }
        return reply
    }
}

extension MemoryResults.State {
    /// Deletes a task's checkpoint. It is kept in `droppedCheckpoints`, so that a test can still look at it.
    package mutating func dropCheckpoint(of id: String) {
        if let bytes = checkpoints.removeValue(forKey: id)?.bytes { droppedCheckpoints[id] = bytes }
    }
}
