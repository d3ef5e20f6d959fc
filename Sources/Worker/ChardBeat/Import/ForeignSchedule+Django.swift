import CeleryProtocol

/// Reads the periodic tasks of django-celery-beat.
extension ForeignSchedule {
    /// The rows' fields, by model and primary key.
    private typealias Tables = [String: [String: CeleryValue]]

    /// The fields of a task that refer to its schedule. Each has a table with its name followed by `schedule`.
    private enum ScheduleKind: String, CaseIterable {
        case interval, crontab, solar
    }

    private static let modelPrefix = "django_celery_beat."
    private static let secondsPerPeriod = [
        "days": 86_400,
        "hours": 3600,
        "minutes": 60,
        "seconds": 1,
        "microseconds": 0.000_001,
    ]
    private static let advice = "create the file with `manage.py dumpdata django_celery_beat -o beat.json`"

    /// All periodic tasks of a dump, by name.
    ///
    /// - Parameter bytes: The output of `manage.py dumpdata django_celery_beat`, as JSON or JSON Lines.
    package static func all(django bytes: [UInt8]) throws(Problem) -> [ForeignSchedule] {
        var tables = Tables()
        var tasks = [CeleryValue]()
        for row in try rows(bytes) {
            guard let model = row["model"]?.stringValue?.lowercased(), model.hasPrefix(modelPrefix),
                let fields = row["fields"]
            else { continue }
            let table = String(model.dropFirst(modelPrefix.count))
            if table == "periodictask" {
                tasks.append(fields)
            } else if let key = row["pk"] {
                tables[table, default: [:]][PythonRepr.str(key)] = fields
            }
        }
        guard !tasks.isEmpty else { throw Problem(description: "the file has no periodic tasks; \(advice)") }

        let schedules = tasks.map { task in
            var schedule = ForeignSchedule(name: task["name"]?.stringValue ?? "")
            do throws(Problem) {
                schedule.definition = .success(try schedule.read(task, tables: tables))
            } catch {
                schedule.definition = .failure(error)
            }
            return schedule
        }
        return schedules.sorted { $0.name < $1.name }
    }

    /// The objects of a dump, which is one JSON list or has one object per line.
    private static func rows(_ bytes: [UInt8]) throws(Problem) -> [CeleryValue] {
        let text: [UInt8]
        do {
            text = Array(try SettingsFile.text(of: bytes).utf8)
        } catch {
            throw Problem(description: "cannot read the file: \(error)")
        }

        do {
            let value = try JSONParser.parse(text)
            return value.arrayValue ?? [value]
        } catch {
            let lines = text.split(separator: UInt8(ascii: "\n"))
            let rows = lines.compactMap { try? JSONParser.parse(Array($0)) }.filter { $0.mapValue != nil }
            guard rows.count == lines.count else {
                throw Problem(description: "the file is not valid JSON (\(error)); \(advice)")
            }
            return rows
        }
    }

    /// Translates a task as `ModelEntry` in `django_celery_beat/schedulers.py` reads it.
    private mutating func read(_ task: CeleryValue, tables: Tables) throws(Problem) -> CeleryMap {
        let isOneOff = task["one_off"] == true || task["clocked"]?.unlessNull != nil
        guard !isOneOff else {
            throw Problem(description: "it is a one-off task; send it with an eta")
        }

        var map: CeleryMap = ["task": task["task"] ?? .null]
        for key in ["args", "kwargs", "headers"] { map[key] = try Self.json(in: task, field: key) }
        // django-celery-results stores this header with each result.
        let headers = map["headers"] == .null ? [:] : map["headers"]?.mapValue
        if var headers {
            headers["periodic_task_name"] = .string(name)
            map["headers"] = .map(headers)
        }
        for key in ["queue", "priority"] { map[key] = task[key] }
        if task["expire_seconds"] != 0 { map["expires"] = task["expire_seconds"] }
        try readSchedule(of: task, tables: tables, into: &map)
        if task["enabled"] == false { map["enabled"] = false }
        for key in ["exchange", "routing_key"] where !Self.isBlank(task[key]) { noteRouting(key) }

        try readTimes(task, into: &map)
        return Self.removingEmptyValues(map)
    }

    /// Reads when the task starts and ends, and the time from which its schedule counts.
    private mutating func readTimes(_ task: CeleryValue, into map: inout CeleryMap) throws(Problem) {
        let start = try readTime(in: task, field: "start_time")
        let end = try readTime(in: task, field: "expires")
        map["end_time"] = end.map { .string($0.iso) }
        if let end, end <= BeatControl.now { notes.append("it expired at \(end) and will not run") }

        lastRun = try readTime(in: task, field: "last_run_at")
        hasRun = lastRun != nil
        // A start time matters only until the task has run at or after it.
        if let start, !hasRun(since: start) {
            map["start_time"] = .string(start.iso)
            lastRun = lastRun ?? start.advanced(by: .microseconds(-1))
        }
        if lastRun == nil { lastRun = try readTime(in: task, field: "date_changed") }
    }

    private func hasRun(since time: Timestamp) -> Bool {
        guard let lastRun else { return false }
        return lastRun >= time
    }

    private mutating func readSchedule(
        of task: CeleryValue,
        tables: Tables,
        into map: inout CeleryMap
    ) throws(Problem) {
        guard let kind = ScheduleKind.allCases.first(where: { task[$0.rawValue]?.unlessNull != nil }) else {
            throw Problem(description: "it has no schedule")
        }
        let table = tables["\(kind.rawValue)schedule"] ?? [:]
        guard let key = task[kind.rawValue], let fields = table[PythonRepr.str(key)] else {
            throw Problem(description: "its \(kind.rawValue) schedule is not in the file; \(Self.advice)")
        }

        switch kind {
        case .interval:
            let unit = fields["period"]?.stringValue.flatMap { Self.secondsPerPeriod[$0] } ?? 0
            let every = fields["every"].flatMap { Double(PythonRepr.str($0)) }
            map["schedule"] = try interval(seconds: every.map { $0 * unit })
        case .crontab:
            map["schedule"] = Self.crontab(fields)
            map["timezone"] = fields["timezone"]
            if Self.isBlank(fields["timezone"]) {
                notes.append("its crontab has no time zone in the file, so it uses beat.timezone")
            }
        case .solar:
            let location = (fields.mapValue ?? [:]).filter { ["event", "latitude", "longitude"].contains($0.key) }
            map["schedule"] = ["solar": .map(location)]
        }
    }

    /// Whether a field is missing, null or an empty string.
    private static func isBlank(_ value: CeleryValue?) -> Bool {
        guard let value else { return true }
        return value == .null || value == ""
    }

    /// Parses a field that holds JSON in a string.
    private static func json(in task: CeleryValue, field key: String) throws(Problem) -> CeleryValue {
        guard let text = task[key]?.stringValue else { return task[key] ?? .null }
        guard !text.allSatisfy(\.isWhitespace) else { return .null }
        guard let value = try? JSONParser.parse(Array(text.utf8)) else {
            throw Problem(description: "its field \(key) is not valid JSON; correct it in Django or in the file")
        }
        return value
    }

    /// Parses a field that holds a time, and notes if it has no time zone.
    private mutating func readTime(in task: CeleryValue, field key: String) throws(Problem) -> Timestamp? {
        guard let value = task[key], !Self.isBlank(value) else { return nil }
        guard let text = value.stringValue, let time = Timestamp(iso: text) else {
            throw Problem(description: "its field \(key) is not a time in ISO 8601")
        }
        if !Timestamp.hasOffset(iso: text) { notes.append("\(key) has no time zone and is read as UTC") }
        return time
    }
}
