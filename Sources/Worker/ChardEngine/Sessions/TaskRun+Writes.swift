import CeleryProtocol
import ChardState
import Synchronization

/// Names a run's writes to shared state, so that another delivery of its message gives them the same identities.
extension TaskRun {
    func nextWrite(in series: WriteNumbers.Series) -> TaskWrite.Identity {
        identity(state.withLock { $0.rare.writes.next(in: series) }, step: series.step)
    }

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

    /// A custom ID is often reused, so such a run gets a name of its own: repeating a write is better than dropping one.
    var isWriterNamed: Bool { TaskID.isUnique(message.id) || delivery.hold != nil }

    var stateWriter: String {
        if let known = state.withLock({ $0.rare.stateWriter }) { return known }
        let writer = isWriterNamed ? MessageIdentity.portableText(of: message) : TaskID.make()
        return state.withLock { state in
            state.rare.stateWriter = state.rare.stateWriter ?? writer
            return state.rare.stateWriter ?? writer
        }
    }

    /// A task with a lease is taken over without the broker's redelivery flag.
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
