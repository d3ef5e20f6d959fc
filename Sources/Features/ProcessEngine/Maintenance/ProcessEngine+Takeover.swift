import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import Logging

/// Sends messages that other engines have stored.
extension ProcessEngine {
    private static let batchSize = 500

    /// Sends a batch of the messages that clients have left for any worker.
    ///
    /// - Returns: Whether there may be more.
    func takeOverFromClients() async throws -> Bool {
        try await takeOver(where: "driver = \(ProcessDriver.anyWorker)", mayRepeat: false) == Self.batchSize
    }

    /// Sends the messages of drivers whose heartbeat has stopped. They may have been sent before.
    func takeOverFromDead() async throws {
        let isAbandoned = """
            driver NOT IN ($1, \(ProcessDriver.anyWorker)) AND NOT EXISTS (
              SELECT 1 FROM chard.process_drivers d WHERE d.id = m.driver AND d.seen > now() - interval '\(ProcessDriver.takeoverTimeout)'
            )
            """
        while !Task.isCancelled {
            let count = try await takeOver(where: isAbandoned, mayRepeat: true)
            if count > 0 {
                celery.logger.notice("processes: sending \(count.counted("message")) that a dead worker has left")
            }
            if count < Self.batchSize { return }
        }
    }

    /// Makes this engine the driver of a batch of messages, and sends them.
    ///
    /// - Returns: How many messages it took.
    private func takeOver(where condition: String, mayRepeat: Bool) async throws -> Int {
        let driverID = try await driver.id()
        do {
            let rows = try await pool.query(
                """
                UPDATE chard.process_messages SET driver = $1 WHERE id = ANY (ARRAY(
                  SELECT id FROM chard.process_messages m WHERE \(condition)
                  ORDER BY id LIMIT \(Self.batchSize) FOR UPDATE SKIP LOCKED
                )) RETURNING id, message::text
                """,
                [.int(driverID)]
            )
            sender.send(try await read(rows).sorted { $0.id < $1.id }, mayRepeat: mayRepeat)
            return rows.count
        } catch {
            // The messages may belong to this driver now, although they are unsent. Under a new driver ID, it takes
            // them over again.
            await driver.renew()
            throw error
        }
    }

    /// Decodes stored messages, and restores their artifacts.
    ///
    /// - Parameter rows: The ID and the JSON of each message.
    private func read(_ rows: PostgresRows) async throws -> [ProcessSender.Item] {
        var items: [ProcessSender.Item] = []
        for row in rows {
            guard let message = ProcessMessage(json: try StoredJSON.parse(try row.bytes(1))) else { continue }
            do {
                let values = try await artifacts.read(Set(message.artifacts.values)) {
                    try await pool.query($0.sql, $0.parameters)
                }
                items.append((try row.int(0), message.filled(values)))
            } catch is ProcessRefusal {
                // An artifact is missing, so the message's process was deleted from the history.
                let sql = "DELETE FROM chard.process_messages WHERE id = $1"
                _ = try await pool.query(sql, [.int(try row.int(0))])
            }
        }
        return items
    }
}
