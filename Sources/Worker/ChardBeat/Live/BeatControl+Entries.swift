import CeleryProtocol
import ChardCrypto
import Yams

/// Creates, changes and deletes periodic tasks at run time.
extension BeatControl {
    /// The maximum length of an entry's name.
    private static let maxNameBytes = 255

    /// Creates or replaces a periodic task. An entry of queues.yaml is overridden until this one is deleted. Beats
    /// apply the change within `beat.max_interval`.
    ///
    /// - Parameter entry: The complete entry.
    /// - Throws: `CeleryError` for an invalid name, and errors of Redis.
    public func set(_ entry: BeatEntry) async throws {
        try await save(entry.definition(in: settings.zone), named: entry.name)
    }

    /// Creates or changes a periodic task.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - changes: YAML, as under `beat.entries` in queues.yaml. Other settings are kept, and `null` removes one.
    /// - Returns: The entry as it is now.
    /// - Throws: `ConfigurationError` with all problems, and errors of Redis.
    @discardableResult
    public func set(_ name: String, to changes: String) async throws -> BeatEntry {
        let context = SettingsContext(file: "periodic task \(name)", environment: [:], overrides: [:])
        let node = YAMLDocument.compose(changes, context: context)
        try context.throwProblems()
        guard let node, node.mapping != nil else {
            throw CeleryError.notRunning(
                "the definition of \(name) must be a map of settings, e.g. {task: reports.daily, schedule: 1h}"
            )
        }

        let given = try CeleryValue(yaml: node) { UnquotedArgument($0)?.value }.mapValue ?? [:]
        let current = try await find(name)?.definition(in: settings.zone) ?? [:]
        let map = current.merging(given) { _, new in new }
        return try await save(map.filter { !$0.value.isNull }, named: name)
    }

    /// An entry as YAML, one setting per line. Arguments and headers are left out, because they may be secret.
    package func text(of entry: BeatEntry) -> String {
        let keys = ConfigKeys.BeatEntry.self
        let hidden = [keys.args.name, keys.kwargs.name, ConfigKeys.BeatOptions.headers.name]
        let visible = entry.definition(in: settings.zone).filter { !hidden.contains($0.key) }
        let lines = visible.map { key, value in
            let yaml = String(decoding: YAMLEncoder.encode(value), as: UTF8.self)
            return "\(key): \(yaml)"
        }
        return lines.joined()
    }

    /// Deletes a periodic task that was set at run time.
    ///
    /// - Parameter name: The entry's name.
    /// - Returns: Whether queues.yaml has an entry of that name, which applies from now on.
    /// - Throws: `CeleryError` if it was not set at run time, and errors of Redis.
    @discardableResult
    public func delete(_ name: String) async throws -> Bool {
        let isInFile = settings.entries.contains { $0.name == name }
        guard try await entry(name).isLive else {
            throw CeleryError.notRunning(
                "\(name) is defined in queues.yaml and can't be deleted here; pause it, or set {enabled: false}"
            )
        }

        try await skipRunsIfDisabled(name)
        try await store.live.set(nil, of: name, change: Self.newChangeID())
        if !isInFile { try await store.forgetRuns(of: name) }
        return isInFile
    }

    /// The last twenty runs that were sent, the newest first.
    ///
    /// - Parameter name: The entry's name.
    /// - Returns: The runs, each with its outcome if a result is stored.
    /// - Throws: `CeleryError` for an unknown entry, and errors of Redis.
    public func runs(of name: String) async throws -> [BeatRun] {
        let entry = try await entry(name)
        var runs: [BeatRun] = []
        for (time, storedID) in try await store.runs(of: name) {
            let id = storedID ?? sender.id(of: entry.name, at: time)
            let meta = try await celery.results?.meta(of: id)
            runs.append(BeatRun(time: time, id: id, state: meta?.status, dateDone: meta?.dateDone))
        }
        return runs
    }

    /// Validates and stores an entry.
    ///
    /// - Parameters:
    ///   - map: The complete definition, as under `beat.entries`.
    ///   - lastRun: The time from which an imported entry counts.
    /// - Throws: `ConfigurationError` with everything that is wrong, and then nothing has changed.
    @discardableResult
    func save(_ map: CeleryMap, named name: String, lastRun: Timestamp? = nil) async throws -> BeatEntry {
        let (entry, live, isNew) = try await validate(map, named: name)
        // Any recorded runs belong to an earlier entry with this name.
        if isNew { try await store.forgetRuns(of: name) }
        try await skipRunsIfDisabled(name)
        // The last run is stored first, or a running beat would count the entry from now.
        if let lastRun { try await store.importLastRun(lastRun, of: entry) }

        let text = celery.configuration.encryption.keys?.encrypt(live.text) ?? live.text
        try await store.live.set(text, of: name, change: Self.newChangeID())
        // Meanwhile, a beat may have reset the entry to the schedule that this one replaces.
        if let lastRun { try await store.importLastRun(lastRun, of: entry) }
        return entry
    }

    /// Skips the runs that a disabled entry has missed. It precedes every change that may enable an entry, since no
    /// scheduler may have seen that the entry was disabled.
    private func skipRunsIfDisabled(_ name: String) async throws {
        guard let entry = try await find(name), !entry.isEnabled, try await !isPaused(name) else { return }
        try await skipMissedRuns(of: name)
    }

    /// Validates a definition, without storing it.
    func validate(_ map: CeleryMap, named name: String) async throws -> (entry: BeatEntry, live: LiveEntry, isNew: Bool)
    {
        let hasControlCharacter = name.unicodeScalars.contains { $0 < " " }
        guard (1...Self.maxNameBytes).contains(name.utf8.count), !hasControlCharacter else {
            throw CeleryError.notRunning(
                "a periodic task's name must have 1 to \(Self.maxNameBytes) bytes and no control characters"
            )
        }

        // An entry that exists only in Redis keeps the time of its creation.
        let isInFile = settings.entries.contains { $0.name == name }
        let storedSince = isInFile ? nil : try await creationTime(ofLiveEntry: name)
        let isNew = !isInFile && storedSince == nil
        let since = isNew ? sender.now : storedSince

        let live = LiveEntry(since: since, map)
        var entry = try BeatEntry(name, definition: live.definition, in: settings.zone)
        entry.isLive = true
        entry.since = since
        return (entry, live, isNew)
    }

    private func creationTime(ofLiveEntry name: String) async throws -> Timestamp? {
        guard let text = try await store.liveEntry(name) else { return nil }
        return LiveEntry(text: text)?.since
    }

    /// A unique value that marks a change, so that beats notice it and read the entries again.
    private static func newChangeID() -> String { "\(now.microsecondsSince1970)-\(UInt32.random(in: 0 ... .max))" }
}
