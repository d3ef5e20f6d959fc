import CeleryProtocol
import Foundation
import Yams

extension BeatEntry {
    private static let defaultCatchUpLimit = 100

    /// Parses an entry in the format of `beat.entries`.
    ///
    /// - Parameter zone: The default time zone.
    /// - Throws: All problems of the definition.
    init(_ name: String, definition: String, in zone: TimeZone) throws(ConfigurationError) {
        let context = SettingsContext(file: "periodic task \(name)", environment: [:], overrides: [:])
        let node = YAMLDocument.compose(definition, context: context)
        let reader = SettingsReader(node, path: "", line: nil, known: ConfigKeys.BeatEntry.all, context: context)
        let entry = BeatEntry(name, reading: reader, zone: zone)
        try context.throwProblems()
        guard let entry else { throw ConfigurationError(problems: []) }
        self = entry
    }

    /// The entry in the format of `beat.entries`, without the settings that have their defaults.
    ///
    /// - Parameter zone: The default time zone, which is left out.
    func definition(in zone: TimeZone) -> CeleryMap {
        let keys = ConfigKeys.BeatEntry.self
        var map: CeleryMap = [keys.task.name: .string(task), keys.schedule.name: schedule.definition]
        if case .interval(let interval) = schedule, interval.isRelative { map[keys.relative.name] = true }
        if self.zone != zone { map[keys.timezone.name] = .string(self.zone == .gmt ? "UTC" : self.zone.identifier) }
        if !args.isEmpty { map[keys.args.name] = .array(args) }
        if !kwargs.isEmpty { map[keys.kwargs.name] = .map(kwargs) }
        if !isEnabled { map[keys.enabled.name] = false }
        if catchUp != .once { map[keys.catchUp.name] = .string(catchUp.rawValue) }
        if catchUpLimit != Self.defaultCatchUpLimit { map[keys.catchUpLimit.name] = .int(catchUpLimit) }
        if overlap != .allow { map[keys.overlap.name] = .string(overlap.rawValue) }
        map[keys.startTime.name] = startTime.map { .string($0.iso) }
        map[keys.endTime.name] = endTime.map { .string($0.iso) }
        return map.merging(options.definition) { _, option in option }
    }
}

extension BeatSchedule {
    fileprivate var definition: CeleryValue {
        switch self {
        case .interval(let interval): return .string(interval.every.settingText)
        case .crontab(let crontab): return [ConfigKeys.BeatSchedule.crontab.name: .string("\(crontab)")]
        case .solar(let solar):
            let keys = ConfigKeys.Solar.self
            let location: CeleryMap = [
                keys.event.name: .string(solar.event.rawValue),
                keys.latitude.name: .double(solar.latitude),
                keys.longitude.name: .double(solar.longitude),
            ]
            return [ConfigKeys.BeatSchedule.solar.name: .map(location)]
        }
    }
}

extension SendOptions {
    /// The options that an entry can set.
    fileprivate var definition: CeleryMap {
        let keys = ConfigKeys.BeatOptions.self
        func text(_ duration: Duration?) -> CeleryValue? { duration.map { .string($0.settingText) } }
        let serializer: String? =
            switch self.serializer {
            case .msgpack: "msgpack"
            case .yaml: "yaml"
            default: nil
            }

        let values: [(ConfigKey, CeleryValue?)] = [
            (keys.queue, queue.map { .string($0) }),
            (keys.expires, text(expires)),
            (keys.countdown, text(countdown)),
            (keys.priority, priority == 0 ? nil : .int(Int(priority))),
            (ConfigKeys.Queue.softTimeLimit, text(softTimeLimit)),
            (ConfigKeys.Queue.timeLimit, text(hardTimeLimit)),
            (keys.ignoreResult, ignoreResult.map { .bool($0) }),
            (keys.headers, headers.isEmpty ? nil : .map(headers)),
            (keys.serializer, serializer.map { .string($0) }),
            (keys.shadow, shadow.map { .string($0) }),
        ]
        var definition = CeleryMap()
        for case (let key, let value?) in values {
            definition[key.name] = value
        }
        return definition
    }
}
