import ChardClient
import ChardStores

struct MemoryCheckpoints: CheckpointLedger {
    typealias Stored = (bytes: [UInt8]?, after: String)

    let results: MemoryResults
    let limit: Int

    func write(_ bytes: [UInt8], of id: String, by writer: CheckpointWriter) async throws {
        guard bytes.count <= limit else { throw CheckpointError.tooLarge(bytes.count, limit: limit) }
        _ = try await fenced(id, writer, bytes)
    }

    func read(of id: String, by writer: CheckpointWriter) async throws -> Stored { try await fenced(id, writer, nil) }

    func drop(_ id: String) async throws { try await results.perform { state, _ in state.dropCheckpoint(of: id) } }

    func unfence(_ id: String) async throws {
        try await results.perform { state, _ in state.checkpoints[id]?.fence = 0 }
    }

    private func fenced(_ id: String, _ writer: CheckpointWriter, _ new: [UInt8]?) async throws -> Stored {
        let reply: Stored? = try await results.perform { state, _ in
            let stored = state.checkpoints[id]
            guard stored?.fence ?? .min <= writer.fence else { return .none }
            let after = new == nil ? stored?.after ?? writer.after : writer.after
            state.checkpoints[id] = (writer.fence, new ?? stored?.bytes, after)
            return (stored?.bytes, after)
        }
        guard let reply else { throw CheckpointError.superseded }
        return reply
    }
}

extension MemoryResults.State {
    /// A test can still look at it afterwards.
    package mutating func dropCheckpoint(of id: String) {
        if let bytes = checkpoints.removeValue(forKey: id)?.bytes { droppedCheckpoints[id] = bytes }
    }
}
