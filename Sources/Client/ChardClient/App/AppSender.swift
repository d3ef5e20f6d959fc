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

    /// The most calls in one request. If they are slow, the app may reply to only the first few.
    private static let callsPerRequest = 100
    private static let maxDeclaredTopologies = 10_000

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

    /// Asks the app for the messages of the calls.
    ///
    /// The app's code may have side effects, such as taking a lock, so pass only calls that will then be published.
    ///
    /// - Returns: The messages of each call. They are nil if the call is nil, or the app has neither its task nor a
    ///   route.
    /// - Throws: If the app is unavailable.
    package func build(_ calls: [AppCall?], for celery: Celery) async throws -> [Result<AppMessages?, AppRefusal>] {
        var results: [Result<AppMessages?, AppRefusal>] = []
        while results.count < calls.count { results += try await buildFirst(of: calls[results.count...], for: celery) }
        return results
    }

    /// Like `build`, but returns after one request to the app, with the results of the first calls.
    package func buildFirst(
        of calls: ArraySlice<AppCall?>,
        for celery: Celery
    ) async throws -> [Result<AppMessages?, AppRefusal>] {
        let batch = Array(calls.lazy.compactMap { $0 }.prefix(Self.callsPerRequest))
        let requests = batch.map { $0.request(routes) }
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

    /// Declares the topologies that have not been declared yet.
    ///
    /// Only a lost connection is an error, because a user who may not declare a queue may still publish to it.
    package func declare(_ topologies: [MessageTopology], with celery: Celery) async throws(BrokerError) {
        for topology in topologies where !declared.withLock({ $0.contains(topology) }) {
            do {
                try await topology.declare(with: celery)
            } catch {
                if error.endsConnection { throw error }
            }
            declared.withLock { declared in
                if declared.count >= Self.maxDeclaredTopologies { declared = [] }
                declared.insert(topology)
            }
        }
    }

    /// Makes `declare` repeat all declarations. Call it after a failed publish, since a queue or an exchange may have
    /// been deleted.
    package func forgetDeclarations() { declared.withLock { $0 = [] } }
}
