// A call to a model server or a vector store needs one of that server's turns. The engine gives them out, and the
// clients of those servers ask for them. Neither knows the other, so their contract is here.

/// The servers that can take a call.
package struct ServerChoice: Sendable {
    package struct Server: Sendable, Hashable {
        /// The server's name in every worker, such as `vector store one`.
        package var name: String
        /// How many calls it may have in flight, from all workers.
        package var maxCalls: Int

        package init(name: String, maxCalls: Int) {
            self.name = name
            self.maxCalls = maxCalls
        }
    }

    /// Names what the servers provide, such as `model llama3:latest`. See `AwaitedServers.servers(for:)`.
    package var service: String
    /// The servers, the best one first.
    package var servers: [Server]
    /// Whether the first server is used if it has a free turn, even if another is less busy.
    package var prefersFirst = false

    package init(_ service: String, at servers: [Server]) {
        self.service = service
        self.servers = servers
    }
}

/// The right to make one call to a server.
package struct CallTurn: Sendable {
    package let server: String
    /// Frees the turn. Call it exactly once.
    package let end: @Sendable () -> Void

    package init(at server: String, end: @escaping @Sendable () -> Void) {
        self.server = server
        self.end = end
    }
}

/// The task for which calls are made.
package protocol ServerCaller: AnyObject, Sendable {
    /// Whose turn a call that several tasks share should wait for. The greater value goes first.
    var precedence: (priority: Int, lightness: Int) { get }

    /// Waits for a turn at one of the servers.
    ///
    /// - Throws: ``ServerBusy`` or `CancellationError`.
    func turn(at choice: ServerChoice) async throws -> CallTurn

    /// Changes the number of the task's calls that a service has answered, or may be about to answer.
    func countAnswers(from service: String, by change: Int)

    /// Waits in the task's slot for a service that is unavailable, if starting again would only repeat its answers.
    ///
    /// - Returns: False, at once, if the task should wait in the broker instead.
    func waitInSlot(for service: String, named name: String, lasting wait: Duration) async throws -> Bool

    /// Counts another task's waits as this one's, because they share a call. Call the result when that call has ended.
    func follow(_ leader: any ServerCaller) -> @Sendable () -> Void
}

package enum ServerCalls {
    /// Nil outside a task, where calls are not bounded.
    @TaskLocal package static var caller: (any ServerCaller)?
}

/// A task has had no turn soon enough, and should wait for one without its slot.
package struct ServerBusy: Error, CustomStringConvertible {
    /// See ``ServerChoice/service``.
    package let service: String

    package init(service: String) { self.service = service }

    package var description: String { "waiting for a turn: \(service) is busy" }
}
