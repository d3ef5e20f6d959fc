import ChardHistory

/// Notices when an app's version changes, once for each rollout, whatever its workers are called. It reads no clock.
struct Rollouts: Sendable {
    private struct App {
        /// The version of the last rollout.
        var newest: String
        /// When the last rollout began, or 0 if the monitor has not seen it.
        var deployed = 0.0
        /// Until when each version counts as running without another heartbeat.
        var running: [String: Double] = [:]
        /// A version that appears before this time was already running when the monitor first heard from the app.
        var discoveryEnd = 0.0
    }

    private static let maxApps = 100
    private static let maxVersions = 50

    private var apps: [String: App] = [:]

    /// When each app's newest version was deployed, by version.
    var deploys: [String: Double] { Dictionary(apps.values.map { ($0.newest, $0.deployed) }, uniquingKeysWith: max) }

    /// Continues from the versions that the history has recorded, the oldest first.
    mutating func restore(_ versions: [Annotation]) {
        for annotation in versions {
            var app = apps[annotation.subject] ?? App(newest: annotation.text)
            if annotation.kind == .version {
                app.newest = annotation.text
                app.deployed = annotation.time
            }
            app.running[annotation.text] = app.running[annotation.text] ?? 0
            apps[annotation.subject] = app
        }
    }

    /// Processes a worker's heartbeat, and returns the annotation that the history should record, if any.
    ///
    /// - Parameter isStarting: Whether the event is `worker-online`.
    mutating func hear(_ worker: FleetMember, isStarting: Bool, now: Double) -> Annotation? {
        guard let version = worker.appVersion else { return nil }
        let name = worker.app ?? ""
        let until = now + max(30, 3 * worker.frequency)

        guard var app = apps[name] else {
            guard apps.count < Self.maxApps else { return nil }
            apps[name] = App(newest: version, running: [version: until], discoveryEnd: now + 10)
            return Annotation(time: now, kind: .firstVersion, subject: name, text: version)
        }
        defer { apps[name] = app }

        // After a restart of the monitor or an outage, each known version gets time to show that it still runs.
        if app.running.values.allSatisfy({ $0 <= now }) {
            app.running = isStarting ? [:] : app.running.mapValues { _ in until }
        }
        app.running = app.running.filter { $0.value > now }

        let isNew = app.running[version] == nil
        guard !isNew || app.running.count < Self.maxVersions else { return nil }
        app.running[version] = until

        // Old workers keep running during a rollout. They are a change only if they outlast the new ones.
        guard version != app.newest, isNew || app.running[app.newest] == nil else { return nil }
        if now < app.discoveryEnd, !isStarting {
            return Annotation(time: now, kind: .firstVersion, subject: name, text: version)
        }
        app.newest = version
        app.deployed = now
        return Annotation(time: now, kind: .version, subject: name, text: version)
    }
}
