import CeleryWorker

/// A periodic task of another scheduler, as it would stand below `beat.entries`.
struct ForeignSchedule: Sendable {
    struct Problem: Error, CustomStringConvertible {
        var description: String
    }

    var name: String
    var definition: Result<CeleryMap, Problem>
    /// What has no counterpart and is left out.
    var notes: [String] = []

    /// `minute hour day_of_month month_of_year day_of_week` of five fields, which are texts, numbers or lists.
    static func crontab(_ fields: CeleryValue) -> CeleryValue {
        let texts = ["minute", "hour", "day_of_month", "month_of_year", "day_of_week"].map { name -> String in
            let value = fields[name] ?? "*"
            let parts = value.arrayValue ?? [value]
            return parts.map { ($0.stringValue ?? PythonRepr.str($0)).filter { $0 != " " } }.joined(separator: ",")
        }
        return ["crontab": .string(texts.joined(separator: " "))]
    }

    static func seconds(_ seconds: Double) -> CeleryValue {
        .string(Duration.milliseconds(Int((seconds * 1000).rounded())).settingText)
    }

    /// Without what says nothing.
    static func filled(_ map: CeleryMap) -> CeleryMap {
        map.filter { $0.value != .null && $0.value != .array([]) && $0.value != .map([:]) && $0.value != "" }
    }
}

// MARK: RedBeat

extension ForeignSchedule {
    private static let options: Set = [
        "queue", "countdown", "expires", "priority", "soft_time_limit", "time_limit", "ignore_result", "headers",
        "serializer",
        "shadow",
    ]

    /// - Parameter bytes: The field `definition` of an entry's hash (`redbeat/schedulers.py`, `save`).
    init(redBeat bytes: [UInt8], name: String) {
        self.name = name
        do throws(Problem) {
            guard let entry = try? JSONParser.parse(bytes), let task = entry["task"], let schedule = entry["schedule"]
            else {
                throw Problem(description: "its definition cannot be parsed")
            }
            var map: CeleryMap = ["task": task, "args": entry["args"] ?? .null, "kwargs": entry["kwargs"] ?? .null]
            switch schedule["__type__"]?.stringValue {
            case "crontab": map["schedule"] = Self.crontab(schedule)
            case "interval":
                map["schedule"] = Self.seconds(schedule["every"]?.doubleValue ?? 0)
                if schedule["relative"] == true { map["relative"] = true }
            case let type: throw Problem(description: "schedules of type \(type ?? "unknown") are not supported")
            }
            if entry["enabled"] == false { map["enabled"] = false }
            for (key, value) in entry["options"]?.mapValue ?? [:] where !value.isNull {
                if Self.options.contains(key), value["__type__"] == nil {
                    map[key] = value
                } else {
                    notes.append("\(key) is not supported and was skipped")
                }
            }
            definition = .success(Self.filled(map))
        } catch {
            definition = .failure(error)
        }
    }
}

// MARK: django-celery-beat

extension ForeignSchedule {
    private static let units = [
        "days": 86_400, "hours": 3600, "minutes": 60, "seconds": 1, "microseconds": 0.000_001,
    ]

    /// - Parameter bytes: What `manage.py dumpdata django_celery_beat` writes (`django_celery_beat/models.py`).
    static func all(django bytes: [UInt8]) throws -> [ForeignSchedule] {
        let rows = try? JSONParser.parse(bytes).arrayValue
        var models: [String: [CeleryValue: CeleryValue]] = [:]
        for row in rows ?? [] {
            guard let model = row["model"]?.stringValue, let key = row["pk"], let fields = row["fields"] else {
                continue
            }
            models[model.replacing("django_celery_beat.", with: ""), default: [:]][key] = fields
        }
        guard let tasks = models["periodictask"] else {
            throw Problem(
                description: "not a dump of periodic tasks; create one with manage.py dumpdata django_celery_beat"
            )
        }
        return tasks.values.map { ForeignSchedule(django: $0, models) }.sorted { $0.name < $1.name }
    }

    private init(django task: CeleryValue, _ models: [String: [CeleryValue: CeleryValue]]) {
        name = task["name"]?.stringValue ?? ""
        func related(_ kind: String) -> CeleryValue? { task[kind].flatMap { models["\(kind)schedule"]?[$0] } }
        /// Some fields hold JSON as text.
        func parsed(_ key: String) -> CeleryValue {
            task[key]?.stringValue.flatMap { try? JSONParser.parse(Array($0.utf8)) } ?? .null
        }
        do throws(Problem) {
            var map: CeleryMap = [
                "task": task["task"] ?? .null, "args": parsed("args"), "kwargs": parsed("kwargs"),
                "headers": parsed("headers"),
                "queue": task["queue"] ?? .null, "priority": task["priority"] ?? .null,
                "expires": task["expire_seconds"] ?? .null,
            ]
            if let interval = related("interval") {
                let unit = interval["period"]?.stringValue.flatMap { Self.units[$0] } ?? 0
                map["schedule"] = Self.seconds((interval["every"]?.doubleValue ?? 0) * unit)
            } else if let crontab = related("crontab") {
                map["schedule"] = Self.crontab(crontab)
                map["timezone"] = crontab["timezone"] ?? .null
            } else if let solar = related("solar") {
                map["schedule"] = [
                    "solar": .map(
                        (solar.mapValue ?? [:]).filter { ["event", "latitude", "longitude"].contains($0.key) }
                    )
                ]
            } else {
                throw Problem(description: "it is a one-off task with a fixed time; send it with an eta")
            }
            if task["one_off"] == true { throw Problem(description: "it is a one-off task; send it with an eta") }
            if task["enabled"] == false { map["enabled"] = false }
            for key in ["exchange", "routing_key", "start_time", "expires"] where ![nil, .null, ""].contains(task[key])
            {
                notes.append("\(key) is not supported and was skipped")
            }
            definition = .success(Self.filled(map))
        } catch {
            definition = .failure(error)
        }
    }
}
