import ChardState
import Synchronization

/// Removes a finished message's writes from the write logs, so that an identical message can make its own.
extension TaskRun {
    /// Call it before each write. It waits briefly for the cleanup of an identical message that has just ended here.
    func prepareWrite(to access: SessionAccess, _ services: TaskServices) async {
        guard isWriterNamed else { return }
        let isFirst = state.withLock { state in
            defer { state.writtenDocuments[access.key] = (access.id, access.storage) }
            return state.writtenDocuments.isEmpty
        }
        guard isFirst else { return }
        let (host, writer) = (services.celery.sessionHost, stateWriter)
        let earlier = host.beginWriting(writer)
        afterAcknowledgement { [self] isConfirmed in
            if isConfirmed { await retireWrites(services.repeater) }
            host.endWriting(writer)
        }
        for _ in 0..<(earlier > 0 ? 200 : 0) where host.writers(writer) > 1 {
            try? await services.clock.sleep(for: Receipt.confirmationTime / 200)
        }
    }

    private func retireWrites(_ repeater: Repeater) async {
        for (key, document) in state.withLock({ $0.writtenDocuments }) {
            let writes = writes(to: key)
            await repeater.briefly("updating the write log of a session") {
                try await document.storage.retire(writes, of: document.name)
            }
        }
    }
}
