import ChardState
import Synchronization

/// Detects that a redelivery has chosen another write than the earlier delivery.
///
/// After "create, or else update", the update must be skipped. After "create if missing, then update", it must be
/// applied. Both programs make the same calls, so only their source code distinguishes them. Python reads the source,
/// and Swift throws.
extension TaskSession {
    struct OtherWrite {
        /// What the earlier delivery did at this point.
        var operation: WriteNumbers.Operation
        /// Whether the earlier delivery later made the write that this run is about to make.
        var isFollowed: Bool
    }

    /// The different write that the earlier delivery made at this point. Nil if its next write was this operation, or
    /// if it made no more writes.
    func otherWrite(before operation: WriteNumbers.Operation, _ access: SessionAccess) async throws -> OtherWrite? {
        // A creation fails by itself if the document exists, and an expiry does no harm twice.
        let run = context.run
        guard operation != .create, operation != .expire, run.mayRepeatWrites,
            run.state.withLock({ $0.rare.writes.comparesOrder(of: access.key) })
        else { return nil }

        let operations: [WriteNumbers.Operation] = [.create, .update, .write, .delete]
        let writes = operations.map {
            run.nextWrite(in: WriteNumbers.Series(key: access.key, operation: $0, step: "", within: enclosingStep))
        }
        let ages = try await access.ages(of: writes)
        var applied: [(operation: WriteNumbers.Operation, age: Int)] = []
        for case (let candidate, let age?) in zip(operations, ages) { applied.append((candidate, age)) }

        guard let oldest = applied.max(by: { $0.age < $1.age }), oldest.operation != operation else { return nil }
        return OtherWrite(operation: oldest.operation, isFollowed: applied.contains { $0.operation == operation })
    }

    /// Throws if it is unclear whether a write repeats a different write of the earlier delivery.
    func rejectOtherWrite(before operation: WriteNumbers.Operation, _ access: SessionAccess) async throws {
        guard let other = try await otherWrite(before: operation, access), !other.isFollowed else { return }
        throw SharedStateError(
            .invalidName,
            "cannot tell whether this \(operation) of \(access.key) repeats the \(other.operation) that an earlier "
                + "delivery of the task has made; give both writes the same step if the task makes one or the other, "
                + "and different steps if it makes both"
        )
    }

    /// Stops comparing the order of a document's writes, because the run leaves out writes on purpose.
    func stopComparing(_ access: SessionAccess) {
        context.run.state.withLock { $0.rare.writes.stopComparingOrder(of: access.key) }
    }
}
