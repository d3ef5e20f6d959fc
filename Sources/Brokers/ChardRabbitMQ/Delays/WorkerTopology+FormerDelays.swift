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
        let mover = broker.publisher(name: "chard delays", logger: logger)
        defer { mover.stop() }
        do throws(AMQPError) {
            var count = 0
            for queue in FormerDelays.queues {
                let exists = try await mover.perform { (connection, channel) throws(AMQPError) in
                    try FormerDelays.exists(queue, connection, channel: channel)
                }
                var moved = exists ? 1 : 0
                while moved > 0, !worker.isStopping() {
                    moved = try await move(queue, mover)
                    count += moved
                }
            }
            guard !worker.isStopping() else { return }
            try await mover.perform { (connection, channel) throws(AMQPError) in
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

    private func move(_ queue: String, _ mover: AMQPPublisher) async throws(AMQPError) -> Int {
        do throws(AMQPError) {
            return try await mover.perform(timeout: .seconds(60)) { (connection, channel) throws(AMQPError) in
                try FormerDelays.move(queue, connection, channel: channel)
            }
        } catch  where error.code == .channelClosed(404) {
            return 0
        }
    }
}
