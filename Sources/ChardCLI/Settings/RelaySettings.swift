import CeleryWorker
import ChardIO
import ChardPostgres

/// Which database's outbox `chard relay` empties (`relay:` in queues.yaml).
struct RelaySettings: SettingsSection {
    static let key = ConfigKey("relay", "The relay of the transactional outbox.", isScalar: false)
    static let known: [ConfigKey]? = ConfigKeys.Relay.all

    var url: PostgresURL?
    var interval = Duration.milliseconds(20)

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Relay.self
        if let value = reader.text(keys.url) {
            do {
                url = try PostgresURL(value.text, database: reader.context.deployment.database)
            } catch {
                reader.problem(error.description, keys.url, at: value)
            }
        }
        interval = reader.duration(keys.interval, in: .milliseconds(1) ... .seconds(60)) ?? interval
    }
}
