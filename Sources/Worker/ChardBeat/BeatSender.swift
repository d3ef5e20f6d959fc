import CeleryProtocol
import ChardIO
import ChardStores
import OrderedCollections

/// Sends the message of one run, as Celery's beat does (`celery/beat.py`, `apply_async`): an ordinary task message with
/// the header `celery_beat_task`.
struct BeatSender: Sendable {
    let celery: Celery
    /// Makes ids differ between schedulers.
    let prefix: String

    /// The time for which a run is that was sent later for a span of the past.
    static let timeHeader = "scheduled_at"

    var now: Timestamp { Timestamp(microsecondsSince1970: celery.clock.wallTime) }

    /// Publishes the run; returns when the broker has confirmed it.
    ///
    /// - Parameters:
    ///   - id: Nil for the one that follows from the time.
    ///   - isAgain: The message may have been sent before.
    ///   - isBackfill: The task is to know for which time it runs.
    /// - Returns: The task's ID, or that of the original if it is a duplicate of a unique task.
    func send(
        _ entry: BeatEntry,
        at time: Timestamp,
        id: String? = nil,
        isAgain: Bool,
        isBackfill: Bool = false
    ) async throws -> String {
        let id = id ?? self.id(of: entry.name, at: time)
        if isAgain, await hasArrived(id) { return id }
        var options = entry.options
        options.id = id
        options.headers["celery_beat_task"] = true
        if isAgain { options.headers[TaskMessage.againHeader] = true }
        let token = MessageToken(name: MessageToken.name(from: "beat", id), isRepeat: isAgain)
        options.headers[TaskMessage.tokenHeader] = token.request
        if isBackfill {
            options.headers[Self.timeHeader] = .string(time.iso)
            // The runs for different times have equal arguments, but are no duplicates.
            options.headers[FlowArguments.stepHeader] = true
        }
        if isBackfill || entry.overlap != .allow { options.headers[Celery.watchedHeader] = true }
        // A result is the quickest sign that a run has ended, and the only one that it has succeeded.
        if isBackfill || entry.overlap != .allow, celery.results != nil { options.ignoreResult = false }
        options.appRole = Self.appRole(for: entry, celery, isWatched: isBackfill || entry.overlap != .allow)
        options.confirmTimeout = min(celery.configuration.broker.publishTimeout, .seconds(10))
        return try await celery.send(entry.task, args: entry.args, kwargs: entry.kwargs, options).id
    }

    /// The entries of the app's `beat_schedule` have their tasks' options already. A watched run is searched in its queue.
    static func appRole(for entry: BeatEntry, _ celery: Celery, isWatched: Bool) -> SendOptions.AppRole {
        let ofApp = celery.configuration.python?.manifest.settings["beat"]?["entries"]?[entry.name]
        if ofApp?["task"]?.stringValue == entry.task { return .unused }
        return isWatched ? .buildsForKnownQueue : .builds
    }

    func prepare(for entries: [BeatEntry]) {
        guard let app = celery.appSender,
            entries.contains(where: { app.builds($0.task, as: Self.appRole(for: $0, celery, isWatched: false)) })
        else { return }
        app.prepare()
    }

    /// A worker has stored something for it.
    private func hasArrived(_ id: String) async -> Bool {
        guard let results = celery.results else { return false }
        return (try? await results.meta(of: id)) != nil
    }

    /// The same for the same run, whoever sends it: a UUID of version 5 (RFC 9562) in shape.
    func id(of entry: String, at time: Timestamp, attempt: Int = 0) -> String {
        let text = "\(prefix)\n\(entry)\n\(time.microsecondsSince1970)" + (attempt == 0 ? "" : "\n\(attempt)")
        var digits = Array(Digest.hex(Digest.sha1(Array(text.utf8))).prefix(32))
        digits[12] = "5"
        digits[16] = Array("89ab")[(digits[16].hexDigitValue ?? 0) & 3]
        var id = ""
        for (index, digit) in digits.enumerated() {
            if [8, 12, 16, 20].contains(index) { id.append("-") }
            id.append(digit)
        }
        return id
    }
}
