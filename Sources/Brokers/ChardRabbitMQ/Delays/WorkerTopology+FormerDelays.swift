import CeleryProtocol
import ChardAMQP
import Logging

extension WorkerTopology {
    /// Starts moving the messages of the legacy delay queues, once for each virtual host.
    func moveFormerDelays(
        _ worker: ConsumerSetup,
        unlessDone connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) {
        do throws(AMQPError) {
            try connection.declareExchange(FormerDelays.mark, passive: true, channel: channel)
        } catch  where error.code == .channelClosed(404) {
            Task { await moveFormerDelays(worker) }
        }
    }

    private func moveFormerDelays(_ worker: ConsumerSetup) async {
        let publisher = broker.publisher(name: "chard delays", logger: logger)
        defer { publisher.stop() }
        do throws(AMQPError) {
            var count = 0
            for queue in FormerDelays.queues {
                let exists = try await publisher.perform { (connection, channel) throws(AMQPError) in
                    try FormerDelays.exists(queue, connection, channel: channel)
                }
                guard exists else { continue }
                while !worker.isStopping() {
                    let moved = try await moveBatch(of: queue, with: publisher)
                    if moved == 0 { break }
                    count += moved
                }
            }
            guard !worker.isStopping() else { return }

            try await publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.makeExchange(FormerDelays.mark, channel: channel)
            }
            if count > 0 {
                logger.info("moved \(count) delayed tasks to the new delay queues, chard.delay.level.*")
            }
        } catch {
            logger.debug(
                """
                moving delayed tasks to the new delay queues: \(error); the next worker that starts will continue \
                the move
                """
            )
        }
    }

    /// Returns the number of moved messages, which is 0 if the queue is empty or missing.
    private func moveBatch(of queue: String, with publisher: AMQPPublisher) async throws(AMQPError) -> Int {
        do throws(AMQPError) {
            return try await publisher.perform(timeout: .seconds(60)) { (connection, channel) throws(AMQPError) in
                try FormerDelays.move(queue, connection, channel: channel)
            }
        } catch  where error.code == .channelClosed(404) {
            return 0
        }
    }
}
