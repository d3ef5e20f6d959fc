import CeleryWorker

/// The tasks `chard.session.*` and `chard.agent.*`, through which any Celery client reads and writes those documents.
///
/// The ID is never positional, because partitions and the gateway's policy find it by its name. `data` is the first
/// parameter, so that a chain can store the result of its previous task.
enum DocumentTasks<Kind: DocumentKind> {
    /// The name of the argument that holds the document's ID.
    private static var idName: String { "\(Kind.name)_id" }

    private static var maxWatchSeconds: Double { 3600 }
    private static var defaultWatchTimeout: Duration { .seconds(20) }

    static func register(in celery: Celery) {
        let store = Kind.store(celery)

        register("create", positional: ["data"], keywords: ["ttl"], in: celery) { id, document, arguments, _ in
            let version = try await document.create(arguments.value("data"), ttl: arguments.expiry())
            return StateValues.written(id, version: version)
        }

        register("read", in: celery) { id, _, _, _ in try await read(id, from: store) }

        let writeOptions = ["if_version", "ttl"]
        register("write", positional: ["data"], keywords: writeOptions, in: celery) { id, document, arguments, _ in
            let data = try arguments.value("data")
            let expectedVersion = try arguments.integer("if_version")
            let version = try await document.write(data, ifVersion: expectedVersion, ttl: arguments.expiry())
            return StateValues.written(id, version: version)
        }

        register("delete", keywords: ["if_version"], in: celery) { _, document, arguments, _ in
            .bool(try await document.delete(ifVersion: arguments.integer("if_version")))
        }

        register("expire", keywords: ["ttl"], in: celery) { _, document, arguments, _ in
            .bool(try await document.expire(arguments.expiry()))
        }

        register("watch", keywords: ["version", "timeout"], in: celery) { id, _, arguments, context in
            guard context.partition == nil else {
                throw ExceptionRecord.valueError(
                    "chard.\(Kind.name).watch would block the writes in its partition; send it to an ordinary queue"
                )
            }
            let timeout = try arguments.seconds("timeout", atMost: maxWatchSeconds) ?? defaultWatchTimeout
            return try await watch(id, in: store, version: arguments.integer("version"), timeout: timeout)
        }
    }

    /// Registers the task for one action. The ID comes from the task's arguments, or else from a message header.
    private static func register(
        _ action: String,
        positional: [String] = [],
        keywords: [String] = [],
        in celery: Celery,
        _ body: @escaping @Sendable (_ id: String, TaskSession, StateArguments, TaskContext) async throws -> CeleryValue
    ) {
        let taskName = "chard.\(Kind.name).\(action)"
        celery.register(state: taskName, positional, keywords: [idName] + keywords) { arguments, context in
            let id = try arguments.id(idName, orElse: context.message.header(idName))
            return try await body(id, Kind.document(id, in: context), arguments, context)
        }
    }

    private static func read(_ id: String, from store: DocumentStore) async throws -> CeleryValue {
        guard let document = try await store.read(id, as: CeleryValue.self) else { return .null }
        return StateValues.document(id, document, ttl: try await store.timeToLive(id))
    }

    /// Returns the document as soon as its version is not `version`, or after the timeout.
    private static func watch(
        _ id: String,
        in store: DocumentStore,
        version: Int?,
        timeout: Duration
    ) async throws -> CeleryValue {
        let events = try await store.watch(id)
        let timer = Task {
            try? await Task.sleep(for: timeout)
            events.cancel()
        }
        defer { timer.cancel() }

        var iterator = events.makeAsyncIterator()
        repeat {
            let current = try await read(id, from: store)
            if current["version"]?.intValue != version { return current }
        } while await iterator.next() != nil

        try Task.checkCancellation()
        // An expiry causes no event, so the document may have changed without one.
        return try await read(id, from: store)
    }
}
