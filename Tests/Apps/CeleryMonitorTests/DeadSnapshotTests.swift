import ChardBroker
import ChardClient
import ChardIO
import ChardTestClock
import ChardTestWaiting
import Synchronization
import Testing

@testable import CeleryMonitor

@Suite struct DeadSnapshotTests {
    /// A connection in its backoff after an outage. Calls wait until it has reconnected, and then run one at a time.
    final class ReconnectingReader: QueueCalls {
        let calls = Tally<Duration>()
        let reconnected = Latch()
        private let client: any QueueCalls
        private let thread = Mutex(())

        init(_ client: any QueueCalls) { self.client = client }

        func perform<Value: Sendable>(
            timeout: Duration,
            _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
        ) async throws(BrokerError) -> Value {
            calls.add(timeout)
            await reconnected.pass()
            return try await client.perform(timeout: timeout) { [self] (queues) throws(BrokerError) in
                try thread.withLock { (_) throws(BrokerError) in try body(queues) }
            }
        }
    }

    /// Only a new call ends the backoff, so a page must not just wait for a call that was made during the outage.
    @Test func eachWaitingPageCallsTheBrokerAndOnlyOneReads() async throws {
        let monitor = try Monitor.inMemory(clock: VirtualClock())
        let client = monitor.celery.broker.silentClient(name: "test")
        try await client.perform { (queues) throws(BrokerError) in try queues.declare("work.dead", like: nil) }
        let reader = ReconnectingReader(client)
        let letters = DeadLetters(
            celery: monitor.celery,
            reader: reader,
            broker: monitor.broker,
            history: monitor.history,
            changes: monitor.changes,
            redaction: monitor.redaction,
            logger: monitor.logger
        )
        let look: @Sendable () async throws -> DeadSnapshot = { try await letters.snapshot(of: "work.dead", age: 3600) }

        let (_, first, second) = try await concurrently(
            {
                defer { reader.reconnected.open() }
                try await reader.calls.wait(for: 2)
            },
            look,
            look
        )

        #expect(first.time == second.time)
        #expect(try await look().time == first.time)
        #expect(reader.calls.values.count == 2)
    }
}
