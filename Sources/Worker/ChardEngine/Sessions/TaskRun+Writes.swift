import CeleryProtocol
import ChardState
import Synchronization

/// Names a run's writes to shared state, so that another delivery of its message gives them the same identities.
extension TaskRun {
    /// The identity that the next write of a series will have.
    func nextWrite(in series: WriteNumbers.Series) -> TaskWrite.Identity {
        identity(state.withLock { $0.rare.writes.next(in: series) }, step: series.step)
    }

    /// Calls `body` with the identity of the next write of a series. If `body` throws, the write's number is used
    /// again.
    func numberingWrite<Result>(
        in series: WriteNumbers.Series,
        _ body: (TaskWrite.Identity) async throws -> Result
    ) async throws -> Result {
        let place = state.withLock { $0.rare.writes.take(in: series) }
        let identity = identity(place, step: series.step)
        do {
            let result = try await body(identity)
            state.withLock { $0.rare.writtenDocuments[series.key]?.add(identity) }
            return result
        } catch {
            state.withLock { $0.rare.writes.giveBack(place, in: series) }
            throw error
        }
    }

    /// Whether the run's writes are recorded under its message's identity. A custom ID is often reused, so such a run
    /// gets a random name instead: repeating a write is better than dropping one.
    var isWriterNamed: Bool { TaskID.isUnique(message.id) || delivery.hold != nil }

    /// The name under which the run's writes are recorded.
    var stateWriter: String {
        if let known = state.withLock({ $0.rare.stateWriter }) { return known }
        let writer = isWriterNamed ? MessageIdentity.portableText(of: message) : TaskID.make()
        return state.withLock { state in
            state.rare.stateWriter = state.rare.stateWriter ?? writer
            return state.rare.stateWriter ?? writer
        }
    }

    /// Whether an earlier delivery may have made the run's writes. A task with a lease is taken over without the
    /// broker's redelivery flag.
    var mayRepeatWrites: Bool { isRepeat || delivery.hold != nil }

    private func identity(_ place: WriteNumbers.Place, step: String) -> TaskWrite.Identity {
        var identity = TaskWrite.Identity(
            writer: stateWriter,
            step: place.series,
            number: place.number,
            isRepeat: mayRepeatWrites
        )
        if isRepeat, isWriterNamed, let number = place.formerNumber {
            let writer = "\(message.id) \(message.retries) \(message.name)"
            identity.formerID = TaskWrite.Identity(writer: writer, step: step, number: number, isRepeat: true).id
        }
        if !delivery.isCurrent { identity.delivery = .stale }
        return identity
    }
}
