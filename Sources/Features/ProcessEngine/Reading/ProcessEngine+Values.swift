import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

extension ProcessEngine {
    /// How many transitions are read. A list would otherwise read the whole history of every process.
    private static let earlyTransitions = 100

    /// The current input of each process, and the small values of its first transitions: results and signals.
    package func earlyValues(of keys: [String]) async throws -> [String: [CeleryValue]] {
        guard !keys.isEmpty else { return [:] }
        var values = try await inputs(of: keys).mapValues { [CeleryValue.map($0)] }
        let rows = try await readers.query(
            """
            SELECT process::text, events::text FROM chard.process_events
            WHERE process = ANY ($1::uuid[]) AND number <= $2 ORDER BY number
            """,
            [ArrayText.of(keys), .int(Self.earlyTransitions)]
        )
        for row in rows {
            values[try row.text(0), default: []] += try StoredProcess.events(try row.bytes(1)).compactMap(\.value)
        }
        return values
    }
}
