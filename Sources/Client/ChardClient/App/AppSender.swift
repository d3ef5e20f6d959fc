import CeleryProtocol
import Synchronization

/// Lets the app of `-A` build the messages of its tasks, so that their options, routers, serializers and signals apply.
///
/// Every sender uses it, and then publishes the messages itself, with confirms.
package final class AppSender: Sendable {
    /// Calls `Builder.build_all` in `chard_worker/_gateway/sending.py`, in a process that has imported the app.
    package typealias Connection = @Sendable (_ calls: [CeleryValue]) async throws -> CeleryValue

    /// Makes the connection of a client that has no other. It is set when the app has been loaded.
    package static let connect = Mutex<(@Sendable (Celery) -> Connection)?>(nil)

    /// The app may answer only the first of them, if they take long.
    private static let callsPerRequest = 100

    /// The app's queues and routes, without those of queues.yaml.
    package let routes: QueueCatalogue
    private let tasks: Set<String>
    private let swiftTasks: Set<String>
    private let hasRoutes: Bool
    private let connection: Connection
    private let declared = Mutex<Set<MessageTopology>>([])

    /// - Parameter swiftTasks: Tasks that this program runs itself, also if the app has one of that name.
    package init(_ app: AppSettings, swiftTasks: Set<String> = [], _ connection: @escaping Connection) {
        routes = app.catalogue
        tasks = app.manifest.taskNames
        hasRoutes = app.manifest.hasRoutes
        self.swiftTasks = swiftTasks
        self.connection = connection
    }

    package func has(_ task: String) -> Bool { tasks.contains(task) }

    /// Whether the app is asked for this task's message. Chard routes the tasks of its own workflows itself.
    package func builds(_ task: String, as role: SendOptions.AppRole = .builds) -> Bool {
        guard role != .unused, !swiftTasks.contains(task), !task.hasPrefix("chard.") else { return false }
        return (hasRoutes || has(task)) && (role == .decides || !task.hasPrefix("celery."))
    }

    /// Begins to import the app, if that is necessary, so that the first message does not wait for it.
    package func prepare() { Task { _ = try? await connection([]) } }

    /// The app's code may have effects, such as taking a lock, so call it only for tasks that are then published.
    ///
    /// - Returns: For each call its messages. Nil if the call is nil, or the app has neither its task nor a route.
    /// - Throws: If the app is unavailable.
    package func build(_ calls: [AppCall?], for celery: Celery) async throws -> [Result<AppMessages?, AppRefusal>] {
        var results: [Result<AppMessages?, AppRefusal>] = []
        while results.count < calls.count { results += try await buildFirst(of: calls[results.count...], for: celery) }
        return results
    }

    /// As `build`, but returns after one request to the app, with the results of the first calls.
    package func buildFirst(
        of calls: ArraySlice<AppCall?>,
        for celery: Celery
    ) async throws
        -> [Result<AppMessages?, AppRefusal>]
    {
        let requests = Array(calls.lazy.compactMap { $0 }.prefix(Self.callsPerRequest)).map { $0.request(routes) }
        var replies = requests.isEmpty ? [] : try await connection(requests).arrayValue?[...] ?? []
        guard requests.isEmpty || (1...requests.count).contains(replies.count) else { throw AppUnavailable.mismatch }
        var results: [Result<AppMessages?, AppRefusal>] = []
        for call in calls {
            guard let call else {
                results.append(.success(nil))
                continue
            }
            guard let reply = replies.popFirst() else { break }
            if let reason = reply["refused"]?.stringValue {
                results.append(.failure(AppRefusal(reason: reason, isConflict: reply["conflict"] == true)))
                continue
            }
            let messages = try reply["rows"]?.arrayValue.map {
                try AppMessages($0, ownQueue: call.ownQueue(over: routes), keepsTTL: call.keepsTTL, for: celery)
            }
            results.append(.success(messages))
        }
        return results
    }

    /// Declares what is new. A user who may not declare a queue may still be able to publish to it.
    package func declare(_ topologies: [MessageTopology], with celery: Celery) async throws(BrokerError) {
        for topology in topologies where !declared.withLock({ $0.contains(topology) }) {
            do { try await topology.declare(with: celery) } catch { if error.endsConnection { throw error } }
            declared.withLock { declared in
                if declared.count >= 10_000 { declared = [] }
                declared.insert(topology)
            }
        }
    }

    /// Call it after a failed publish, whose cause may be that someone has deleted a queue or an exchange.
    package func forgetDeclarations() { declared.withLock { $0 = [] } }
}
