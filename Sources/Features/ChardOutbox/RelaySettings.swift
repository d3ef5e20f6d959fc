import CeleryWorker
import ChardIO
import ChardPostgres
import ProcessEngine

/// Which database's outbox `chard relay` empties (`relay:` in queues.yaml).
struct RelaySettings: SettingsSection {
    static let key = ConfigKey("relay", "The relay of the transactional outbox.", isScalar: false)
    static let known: [ConfigKey]? = ConfigKeys.Relay.all

    var url: PostgresURL?
    let tls: TLSBlock
    var interval = Duration.milliseconds(20)

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Relay.self
        let block = reader.tlsBlock()
        tls = block
        url = reader.text(keys.url).flatMap { reader.postgresURL($0, keys.url, tls: block) }
        interval = reader.duration(keys.interval, in: .milliseconds(1) ... .seconds(60)) ?? interval
    }
}
