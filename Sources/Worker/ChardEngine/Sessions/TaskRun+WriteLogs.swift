import ChardState
import Synchronization

/// A document whose write log has writes of a run.
struct WrittenDocument {
    /// A write log has no more entries than this.
    private static let maxWrites = 1_000

    let name: String
    let storage: any DocumentStorage
    private(set) var writes: [TaskWrite.Identity] = []

    mutating func add(_ write: TaskWrite.Identity) {
        if writes.count >= 2 * Self.maxWrites { writes.removeFirst(Self.maxWrites) }
        writes.append(write)
    }
}

/// Removes a finished message's writes from the write logs, so that an identical message can make its own.
extension TaskRun {
    /// How often a write checks whether the cleanup of an identical message has ended.
    private static let cleanupChecks = 200

    /// Registers a document for the cleanup. Call it before each write. The first call waits briefly for the cleanup of
    /// an identical message that has just ended here.
    func prepareWrite(to access: SessionAccess, _ services: TaskServices) async {
        guard isWriterNamed else { return }
        let isFirst = state.withLock { state in
            guard state.rare.writtenDocuments[access.key] == nil else { return false }
            state.rare.writtenDocuments[access.key] = WrittenDocument(name: access.id, storage: access.storage)
            return state.rare.writtenDocuments.count == 1
        }
        guard isFirst else { return }

        let host = services.celery.sessionHost
        let writer = stateWriter
        let earlierWriters = host.beginWriting(writer)
        afterAcknowledgement { [self] isConfirmed in
            if isConfirmed { await retireWrites(services.retrier) }
            host.endWriting(writer)
        }

        guard earlierWriters > 0 else { return }
        for _ in 0..<Self.cleanupChecks where host.writers(writer) > 1 {
            try? await services.clock.sleep(for: Receipt.confirmationTime / Self.cleanupChecks)
        }
    }

    private func retireWrites(_ retrier: Retrier) async {
        for (_, document) in state.withLock({ $0.rare.writtenDocuments }) {
            await retrier.briefly("updating the write log of a session") {
                try await document.storage.retire(document.writes, of: document.name)
            }
        }
    }
}
