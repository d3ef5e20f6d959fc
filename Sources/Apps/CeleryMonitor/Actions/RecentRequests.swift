import CeleryWorker
import ChardIO
import Synchronization

/// Makes a double click harmless: a request that repeats a running or just finished one gets the same response.
final class RecentRequests: Sendable {
    private struct Entry {
        var work: Task<String, any Error>
        var ended: MonotonicTime?
    }

    /// How long after its end a request still counts as just finished.
    static let window = Duration.seconds(3)
    static let repeatedNote = " The repeated request was ignored."

    private let entries = Mutex<[[String]: Entry]>([:])
    private let clock: any EngineClock

    init(clock: any EngineClock = SystemClock()) { self.clock = clock }

    /// Runs `body` unless it repeats the request with this key, in which case the response gets `repeatedNote`.
    ///
    /// The work continues if the client disconnects, as a browser does on the second click. A failure is not
    /// remembered, so the request can be repeated at once.
    func once(_ key: [String], _ body: @escaping @Sendable () async throws -> String) async throws -> String {
        let (text, isRepeated) = try await shared(key, body)
        return isRepeated ? text + Self.repeatedNote : text
    }

    /// Like `once`, but reports a repetition separately, and leaves the response unchanged.
    func shared(
        _ key: [String],
        _ body: @escaping @Sendable () async throws -> String
    ) async throws -> (String, isRepeated: Bool) {
        let (work, isFirst) = entries.withLock { entries in
            entries = entries.filter { isRecent($0.value) }
            if let entry = entries[key] { return (entry.work, false) }
            let work = Task(operation: body)
            entries[key] = Entry(work: work)
            return (work, true)
        }
        guard isFirst else { return (try await work.value, true) }

        do {
            let text = try await work.value
            entries.withLock { $0[key]?.ended = clock.now }
            return (text, false)
        } catch {
            entries.withLock { $0[key] = nil }
            throw error
        }
    }

    private func isRecent(_ entry: Entry) -> Bool {
        guard let ended = entry.ended else { return true }
        return clock.now < ended.advanced(by: Self.window)
    }
}
