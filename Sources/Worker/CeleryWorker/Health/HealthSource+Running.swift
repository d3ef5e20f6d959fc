import ChardChildProcesses
import ChardIO
import Foundation
import Logging
import UnixSignals

extension HealthSource {
    /// Works until TERM or Ctrl-C, while a companion answers for it; a second Ctrl-C ends the process at once. Ends, too, when
    /// it can't do its work and a file with a password has changed, or when queues.yaml is to be reloaded.
    ///
    /// - Parameters:
    ///   - companion: begins before the work, withdraws with the signal and ends after the work.
    ///   - work: returns soon after it was cancelled.
    /// - Returns: Whether the program is to start anew.
    /// - Throws: What keeps the companion from answering.
    package func runUntilSignal(
        companion: (any ProcessCompanion)?,
        celery: Celery,
        _ work: @escaping @Sendable (Self) async -> Void
    ) async throws -> Bool {
        BrokenPipes.ignore()
        let logger = celery.logger
        do { try await companion?.begin(self) } catch {
            await companion?.end()
            throw error
        }
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        ServiceManager.notifyReady()
        let work = Task { await work(self) }
        let watch = Task {
            for await signal in signals {
                ShutdownRequest.make()
                if work.isCancelled {
                    // `timeout` and service managers may send TERM to the process and to its group.
                    guard signal == .sigint else { continue }
                    logger.critical("Received a second signal; exiting without finishing the work in progress")
                    Foundation.exit(1)
                }
                work.cancel()
                Task { await companion?.withdraw() }
            }
        }
        let renewal = Task {
            let isChanged = await celery.needsRestart("\(kind) is unhealthy") {
                await !self.health().isReady
            }
            if isChanged { work.cancel() }
            return isChanged
        }
        await work.value
        renewal.cancel()
        await companion?.end()
        let restarts = await renewal.value
        // Otherwise it listens on, for a signal that calls the new start off.
        if !restarts { watch.cancel() }
        return restarts
    }
}
