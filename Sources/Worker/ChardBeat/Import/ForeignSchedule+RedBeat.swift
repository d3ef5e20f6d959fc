import CeleryProtocol

/// The fields of one entry's hash in RedBeat (`redbeat/schedulers.py`).
package struct RedBeatEntry: Sendable {
    var name: String
    var definition: CeleryValue?
    var lastRun: CeleryValue?

    package init(name: String, definition: [UInt8], meta: [UInt8]?) {
        self.name = name
        self.definition = try? JSONParser.parse(definition)
        lastRun = meta.flatMap { try? JSONParser.parse($0) }?["last_run_at"]
    }
}

/// Reads the periodic tasks of RedBeat.
extension ForeignSchedule {
    /// The options of `apply_async` that an entry of Chard has under the same names.
    private static let supportedOptions: Set = [
        "queue", "countdown", "expires", "priority", "soft_time_limit", "time_limit", "ignore_result", "headers",
        "serializer", "shadow",
    ]

    /// The values of `__type__` that RedBeat decodes as Python objects.
    private static let pythonTypes: Set = ["datetime", "interval", "crontab", "weekday", "rrule"]

    /// Translates RedBeat's entries.
    ///
    /// RedBeat reads crontabs in the app's time zone, which it stores only as part of the last runs.
    ///
    /// - Parameters:
    ///   - zone: The app's time zone, if the user has named it.
    ///   - fallback: The name of `beat.timezone`.
    package static func all(redBeat entries: [RedBeatEntry], zone: String?, fallback: String) -> [ForeignSchedule] {
        let guess = zoneOfLatestRun(in: entries)
        let source = guess == nil ? "beat.timezone, because RedBeat has not recorded one" : "that of RedBeat's last run"
        let note = "its time zone is \(guess ?? fallback) (\(source)); use --timezone if the app has another"

        return entries.map { entry in
            var schedule = ForeignSchedule(name: entry.name)
            do throws(Problem) {
                var map = try schedule.read(entry)
                let dependsOnZone = map["schedule"]?["crontab"] != nil || map["relative"] != nil
                if dependsOnZone {
                    map["timezone"] = .string(zone ?? guess ?? fallback)
                    if zone == nil { schedule.notes.append(note) }
                }
                schedule.definition = .success(map)
            } catch {
                schedule.definition = .failure(error)
            }
            return schedule
        }
    }

    /// The time zone of the latest run that has a named one.
    private static func zoneOfLatestRun(in entries: [RedBeatEntry]) -> String? {
        let runs = entries.compactMap { RedBeatDateTime($0.lastRun) }.filter { $0.zoneName != nil }
        return runs.max { $0.time < $1.time }?.zoneName
    }

    private mutating func read(_ source: RedBeatEntry) throws(Problem) -> CeleryMap {
        guard let entry = source.definition, let task = entry["task"], let schedule = entry["schedule"] else {
            throw Problem(description: "its definition cannot be parsed")
        }

        var map: CeleryMap = ["task": task]
        for key in ["args", "kwargs"] { map[key] = try Self.argument(entry[key] ?? .null) }
        switch schedule["__type__"]?.stringValue {
        case "crontab": map["schedule"] = Self.crontab(schedule)
        case "interval":
            map["schedule"] = try interval(seconds: schedule["every"]?.doubleValue)
            if schedule["relative"] == true { map["relative"] = true }
        case let type: throw Problem(description: "schedules of type \(type ?? "unknown") are not supported")
        }
        if entry["enabled"] == false { map["enabled"] = false }
        try readOptions(entry["options"]?.mapValue ?? [:], into: &map)

        lastRun = RedBeatDateTime(source.lastRun)?.time
        hasRun = lastRun != nil
        if lastRun == nil, map["enabled"] == nil {
            notes.append("it has no last run; RedBeat would send it at once, but Chard waits until it is next due")
        }
        return Self.removingEmptyValues(map)
    }

    private mutating func readOptions(_ options: CeleryMap, into map: inout CeleryMap) throws(Problem) {
        for (key, value) in options where !value.isNull {
            if key == "expires", let end = RedBeatDateTime(value)?.time {
                map["end_time"] = .string(end.iso)
                notes.append("its runs expire at \(end), so that is its end_time")
            } else if Self.supportedOptions.contains(key), value["__type__"] == nil {
                map[key] = try Self.argument(value)
            } else if ["exchange", "routing_key"].contains(key) {
                noteRouting(key)
            } else {
                notes.append("\(key) is not supported and was skipped")
            }
        }
    }

    /// Converts an argument from RedBeat's own notation for Python objects (`redbeat/decoder.py`).
    private static func argument(_ value: CeleryValue) throws(Problem) -> CeleryValue {
        switch value {
        case .array(let items): return .array(try items.map(argument))
        case .map(var map):
            if let dateTime = RedBeatDateTime(value) { return .datetime(dateTime.isoText) }
            if let type = map["__type__"]?.stringValue, pythonTypes.contains(type) {
                throw Problem(description: "an argument is a Python object (\(type)) that Chard cannot send")
            }
            for (key, item) in map { map[key] = try argument(item) }
            return .map(map)
        default: return value
        }
    }
}
