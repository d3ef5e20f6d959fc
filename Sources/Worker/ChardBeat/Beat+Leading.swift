import CeleryProtocol
import Logging
import Synchronization

/// What the beat that holds the lock does.
extension Beat {
    /// Sends what is due until the lease is lost or the task is cancelled.
    func sendWhileHeld(_ keeper: LeaseKeeper) async {
        let watching = clock.spawn { await self.watchRuns() }
        defer { watching.cancel() }
        var term: BeatTerm?
        while keeper.isHeld, !Task.isCancelled {
            var pause = Duration.seconds(1)
            do {
                var current: BeatTerm
                if let term {
                    current = term
                } else {
                    current = try await BeatTerm(self, keeper)
                }
                // What has begun is ended in order, even when the beat is told to stop meanwhile.
                (current, pause) = try await Task(executorPreference: clock.executor) { [current] in
                    var next = current
                    let pause = try await next.tick()
                    return (next, pause)
                }.value
                note(problem: nil)
                term = current
            } catch BeatError.fenced {
                keeper.lose()
                break
            } catch {
                // Whether the last step was carried out is unknown, so the store is asked anew.
                term = nil
                note(problem: "the scheduler failed: \(error)")
                if !Task.isCancelled { logger.error("beat: The scheduler failed, trying again: \(error)") }
            }
            try? await clock.sleep(for: min(pause, maxInterval))
        }
    }
}
