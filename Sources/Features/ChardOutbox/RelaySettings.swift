import CeleryWorker
import ChardIO
import ChardPostgres
import ProcessEngine

/// The settings of `chard relay` (`relay:` in queues.yaml).
package struct RelaySettings: SettingsSection {
    package static let key = ConfigKey("relay", "The relay of the transactional outbox.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Relay.all

    /// The database with the outbox.
    package var url: PostgresURL?
    package let tls: TLSBlock
    /// How often the relay polls an empty outbox.
    package var interval = Duration.milliseconds(20)

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Relay.self
        let block = reader.tlsBlock()
        tls = block
        url = reader.text(keys.url).flatMap { reader.postgresURL($0, keys.url, tls: block) }
        interval = reader.duration(keys.interval, in: .milliseconds(1) ... .seconds(60)) ?? interval
    }
}
