import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

extension WorkerTopology {
    /// Begins to move what waits in the former queues, once for each virtual host.
    func moveFormerDelays(unlessDone connection: AMQPConnection, channel: UInt16) throws(AMQPError) {
        do throws(AMQPError) {
            try connection.declareExchange(FormerDelays.mark, passive: true, channel: channel)
        } catch  where error.code == .channelClosed(404) {
            Task { await moveFormerDelays() }
        }
    }

    private func moveFormerDelays() async {
        let options = configuration.amqpOptions(name: "chard delays")
        let mover = AMQPPublisher(urls: configuration.broker.urls, options: options, logger: logger)
        defer { mover.stop() }
        do throws(AMQPError) {
            var count = 0
            for queue in FormerDelays.queues {
                var moved = 1
                while moved > 0, !broker.isDraining.load(ordering: .relaxed) {
                    moved = try await move(queue, mover)
                    count += moved
                }
            }
            guard !broker.isDraining.load(ordering: .relaxed) else { return }
            try await mover.perform { (connection, channel) throws(AMQPError) in
                _ = try connection.ensureExchange(FormerDelays.mark, channel: channel)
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
