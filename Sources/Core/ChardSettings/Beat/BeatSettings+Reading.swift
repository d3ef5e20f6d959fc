import Foundation

extension BeatSettings {
    init(reading reader: SettingsReader, consul: ConsulSettings) {
        let keys = ConfigKeys.Beat.self
        self.init()
        zone = reader.timeZone(keys.timezone) ?? zone
        lockTTL = reader.duration(keys.lockTTL, in: .seconds(1) ... .seconds(600)) ?? lockTTL
        lock = reader.choice(keys.lock, of: LeaderLockKind.self) ?? lock
        if lock == .consul, consul.url == nil { reader.problem("lock: consul requires consul.url", keys.lock) }
        if lock == .consul, lockTTL < .seconds(10) {
            reader.problem(
                "must be at least 10s with lock: consul, which is Consul's minimum session TTL",
                keys.lockTTL
            )
        }
        lease = reader.leaseName(keys.lease, lock: lock)
        maxInterval = reader.duration(keys.maxInterval, in: .milliseconds(100) ... .seconds(3600)) ?? maxInterval
        keyPrefix = reader.text(keys.keyPrefix)?.text ?? keyPrefix
        cronStartingDeadline =
            reader.optionalDuration(keys.cronStartingDeadline, in: .seconds(1) ... .seconds(365 * 86400))?.value
        let list = reader.section(keys.entries, known: nil)
        for name in list.names {
            let section = list.section(named: name, known: ConfigKeys.BeatEntry.all)
            if let entry = BeatEntry(name, reading: section, zone: zone) { entries.append(entry) }
        }
    }
}

extension SettingsReader {
    /// A zone of the tz database.
    func timeZone(_ key: ConfigKey) -> TimeZone? {
        guard let value = text(key) else { return nil }
        if let zone = TimeZone(identifier: value.text) { return zone }
        let near = Suggestion.nearest(to: value.text, among: TimeZone.knownTimeZoneIdentifiers)
        let hint = near.map { "did you mean \"\($0)\"?" } ?? "e.g. UTC or Europe/Berlin"
        problem("unknown time zone \(value.quoted); \(hint)", key, at: value)
        return nil
    }
}
