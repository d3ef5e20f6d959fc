import CeleryProtocol
import OrderedCollections

/// What the Python launcher reports about an app. `python/chard_worker/_launcher/manifest.py` writes it.
package struct PythonManifest: Sendable, Equatable {
    /// Celery's `--pool`.
    package enum Pool: String, Sendable {
        case prefork
        case solo
        case threads
        case gevent

        /// Whether tasks run in forked children. Other pools run them in the process that imported the app, as Celery
        /// does.
        package var forks: Bool { self == .prefork }
        package var runsOneTaskPerChild: Bool { self == .prefork || self == .solo }
    }

    /// How the app fits its container (`python/chard_worker/_launcher/container.py`).
    package struct Container: Sendable {
        /// The size of the main process after the import, in bytes. Nil without a memory limit.
        package var appSize: Int?
        /// The default number of child processes, if the container's limits affect it.
        package var concurrency: Int?
        /// A log line that explains that number.
        package var note: String?
        /// The number of child processes that Celery would have started.
        package var celeryConcurrency: Int?
        package var guardsMemory: Bool
    }

    /// The version of the manifest's format. It must match `PROTOCOL` in the Python package.
    private static let version = 2

    private var value: CeleryMap

    package init(_ value: CeleryValue) throws(CeleryError) {
        if let error = value["error"]?.stringValue { throw .notRunning(error) }
        guard let map = value.mapValue, map["protocol"]?.intValue == Self.version else {
            throw .notRunning("the chard_worker Python package does not match this program; install the same version")
        }
        self.value = map
    }

    /// The command line for Chard's own parser.
    package var arguments: [String] { strings("arguments") }
    /// A command that must run instead of Chard. It is empty if there is none.
    package var replacement: [String] { strings("replacement") }
    /// Why only Celery's beat can send the app's periodic tasks. Nil if Chard's can.
    package var celeryBeatReason: String? { value["celery_beat_reason"]?.stringValue }
    /// Whether this command runs Celery's beat, as `beat` or as `worker -B`.
    package var runsCeleryBeat: Bool { value["runs_celery_beat"]?.boolValue ?? false }
    /// Names the lock of Celery's beat, which keeps apart the apps that share a Redis.
    package var scheduleID: String { value["schedule_id"]?.stringValue ?? "" }
    /// Whether the command line uses something that only Celery's own command has.
    package var isForCelery: Bool { value["for_celery"]?.boolValue ?? false }
    /// The lines that `--list` prints, one for each control command of the app.
    package var commandListing: [String] { strings("command_listing") }
    /// The app's settings, in the shape of queues.yaml.
    package var settings: CeleryMap { value["settings"]?.mapValue ?? [:] }
    /// The options and the signature of each task, by name. See ``PythonTask``.
    var tasks: CeleryMap { value["tasks"]?.mapValue ?? [:] }
    package var taskNames: Set<String> { Set(strings("task_names")) }
    /// Whether the app has `task_routes`, which may also apply to tasks that the app does not define.
    package var hasRoutes: Bool { value["has_routes"]?.boolValue ?? false }
    /// Settings and options that are not honoured, each with its reason.
    package var notes: [String] { strings("notes") }
    /// A description of the app for the first line of the log.
    package var summary: String { value["summary"]?.stringValue ?? "" }
    /// The pool that runs the tasks, or nil unless the command is `worker`.
    package var pool: Pool? { value["pool"]?.stringValue.flatMap(Pool.init) }
    /// The MIME types of the app's `accept_content`.
    package var contentTypes: Set<String> { Set(strings("content_types")) }
    /// Whether the app has a result backend that Chard does not connect to.
    package var hasForeignBackend: Bool { value["foreign_backend"]?.boolValue ?? false }
    /// Whether the app unpickles results.
    package var unpicklesResults: Bool { value["unpickles_results"]?.boolValue ?? false }
    /// Whether the app uses steps or checkpoints, and `celery worker` would look for them in its result backend.
    var stepsFollowBackend: Bool { value["steps_follow_backend"]?.boolValue ?? false }
    /// Whether the app's backend is a Redis that Chard can write results to.
    var sharesBackend: Bool { value["shares_backend"]?.boolValue ?? false }
    /// Whether the import has turned on OpenTelemetry's instrumentation of Celery.
    package var isInstrumented: Bool { value["is_instrumented"]?.boolValue ?? false }
    /// The signals of Celery's main process that have receivers.
    package var signals: Set<String> { Set(strings("signals")) }
    /// The names of the app's own control commands.
    package var commands: Set<String> { Set(strings("commands")) }
    /// The sections whose URL the app has from the command line or the environment. Those URLs override queues.yaml.
    var givenURLs: [String] { strings("given_urls") }
    /// How many `async def` tasks may run at once.
    package var asyncConcurrency: Int { value["async_concurrency"]?.intValue ?? 1 }
    package var disablesPrefetch: Bool { value["disable_prefetch"]?.boolValue ?? false }
    package var workingDirectory: String? { value["workdir"]?.stringValue }
    /// The variable `TZ` after the import. Django sets it to its `TIME_ZONE`.
    package var timeZone: String? { value["time_zone"]?.stringValue }
    package var logFile: String? { value["logfile"]?.stringValue }
    package var pidFile: String? { value["pidfile"]?.stringValue }

    package var container: Container {
        let fields = value["container"]?.mapValue ?? [:]
        return Container(
            appSize: fields["app_size"]?.intValue,
            concurrency: fields["concurrency"]?.intValue,
            note: fields["note"]?.stringValue,
            celeryConcurrency: fields["celery_concurrency"]?.intValue,
            guardsMemory: fields["guards_memory"]?.boolValue ?? true
        )
    }

    /// The user that `--uid` and `--gid` name, with its primary and supplementary groups.
    package var user: (user: UInt32, group: UInt32, groups: [UInt32])? {
        guard let values = value["user"]?.arrayValue else { return nil }
        let ids = values.compactMap(\.intValue).compactMap(UInt32.init(exactly:))
        guard ids.count >= 2 else { return nil }
        return (ids[0], ids[1], Array(ids[2...]))
    }

    /// A copy of the manifest with other tasks.
    package func with(tasks: CeleryMap) -> Self {
        var copy = self
        copy.value["tasks"] = .map(tasks)
        return copy
    }

    private func strings(_ key: String) -> [String] { value[key]?.arrayValue?.compactMap(\.stringValue) ?? [] }
}
