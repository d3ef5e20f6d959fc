import OrderedCollections

/// What happens to a task, as monitors are told; the fields are those of Celery's worker (`celery/worker/request.py`,
/// `celery/worker/strategy.py`, `celery/app/amqp.py` for `sent`).
public enum TaskEvent: Sendable, Hashable {
    /// What a task is; told once, when it is sent or received.
    public struct Description: Sendable, Hashable {
        public var name: String
        /// As Python prints them.
        public var args: String
        public var kwargs: String
        public var rootID: String?
        public var parentID: String?
        public var retries: Int
        /// ISO 8601.
        public var eta: String?
        public var expires: String?
        /// The queue that it came from, where Chard's worker tells it; Celery has no such field, and its readers ignore it.
        public var queue: String?
        /// The group that it is one of, and what follows when all of that have ended; told like `queue`.
        public var groupID: String?
        public var chord: Chord?

        /// The body of a chord: its id, where it has one yet, and its task's name.
        public struct Chord: Sendable, Hashable {
            public var id: String?
            public var task: String

            public init(_ body: Signature) {
                id = body.options["task_id"]?.stringValue
                task = body.task
            }
        }

        public init(name: String, args: String, kwargs: String, rootID: String?, parentID: String?, retries: Int) {
            self.name = name
            self.args = args
            self.kwargs = kwargs
            self.rootID = rootID
            self.parentID = parentID
            self.retries = retries
        }

        /// What a sender tells of a task.
        public init(_ draft: TaskMessage.Draft) {
            self.init(
                name: draft.task,
                args: draft.printedArgs,
                kwargs: draft.printedKeywords,
                rootID: draft.rootID ?? draft.id,
                parentID: draft.parentID,
                retries: draft.retries
            )
            eta = draft.eta?.iso
            expires = draft.expires?.iso
        }
    }

    case sent(Description, queue: String?, exchange: String, routingKey: String)
    case received(Description)
    /// The id of the trace that shows the run, where one does; Celery has no such field, and its readers ignore it.
    case started(traceID: String? = nil)
    /// The result as Python prints it; how long the task ran, in seconds.
    case succeeded(result: String, runtime: Double?)
    /// The exception as Python prints it. Of a task that nobody knows there is no traceback, and no such field.
    case failed(exception: String, traceback: String?)
    case retried(exception: String, traceback: String)
    /// The signal's number or name where one ended the task.
    case revoked(terminated: Bool, signum: CeleryValue, expired: Bool)
    case rejected(requeue: Bool)
    case cancelled

    public var type: String {
        switch self {
        case .sent: "task-sent"
        case .received: "task-received"
        case .started: "task-started"
        case .succeeded: "task-succeeded"
        case .failed: "task-failed"
        case .retried: "task-retried"
        case .revoked: "task-revoked"
        case .rejected: "task-rejected"
        case .cancelled: "task-cancelled"
        }
    }

    /// Appends the fields behind `uuid`, each with the comma before it.
    ///
    /// - Parameter task: What the task is, where no event before this one tells it.
    func writeFields(into bytes: inout [UInt8], about task: Description? = nil) {
        var fields = EventFields(bytes: bytes)
        bytes = []
        defer {
            if let task { fields.add(task) }
            bytes = fields.bytes
        }
        switch self {
        case .started(let traceID): if let traceID { fields.add(.traceID, traceID) }
        case .cancelled: break
        case .sent(let task, let queue, let exchange, let routingKey):
            fields.add(.rootID, task.rootID)
            fields.add(.parentID, task.parentID)
            fields.add(.name, task.name)
            fields.add(.args, task.args)
            fields.add(.kwargs, task.kwargs)
            fields.addTimes(task)
            fields.add(.queue, queue)
            fields.add(.exchange, exchange)
            fields.add(.routingKey, routingKey)
        case .received(let task): fields.add(task)
        case .succeeded(let result, let runtime):
            fields.add(.result, result)
            fields.add(.runtime, runtime)
        case .failed(let exception, let traceback):
            fields.add(.exception, exception)
            if let traceback { fields.add(.traceback, traceback) }
        case .retried(let exception, let traceback):
            fields.add(.exception, exception)
            fields.add(.traceback, traceback)
        case .revoked(let terminated, let signum, let expired):
            fields.add(.terminated, terminated)
            fields.add(.signum, signum)
            fields.add(.expired, expired)
        case .rejected(let requeue): fields.add(.requeue, requeue)
        }
    }
}

/// The names of fields as they are written: a worker writes two dozen for each task.
private struct EventKey {
    let bytes: [UInt8]

    private init(_ name: String) { bytes = Array(", \"\(name)\": ".utf8) }

    static let traceID = EventKey("trace_id")
    static let rootID = EventKey("root_id")
    static let parentID = EventKey("parent_id")
    static let name = EventKey("name")
    static let args = EventKey("args")
    static let kwargs = EventKey("kwargs")
    static let queue = EventKey("queue")
    static let exchange = EventKey("exchange")
    static let routingKey = EventKey("routing_key")
    static let result = EventKey("result")
    static let runtime = EventKey("runtime")
    static let exception = EventKey("exception")
    static let traceback = EventKey("traceback")
    static let terminated = EventKey("terminated")
    static let signum = EventKey("signum")
    static let expired = EventKey("expired")
    static let requeue = EventKey("requeue")
    static let groupID = EventKey("group_id")
    static let chordID = EventKey("chord_id")
    static let chordTask = EventKey("chord_task")
    static let retries = EventKey("retries")
    static let eta = EventKey("eta")
    static let expires = EventKey("expires")
}

/// Appends `, "key": value`.
private struct EventFields {
    var bytes: [UInt8]

    mutating func add(_ key: EventKey, _ text: String?) {
        begin(key)
        if let text { JSONWriter.append(text, to: &bytes) } else { null() }
    }

    mutating func add(_ key: EventKey, _ number: Double?) {
        begin(key)
        if let number { JSONWriter.append(number, to: &bytes) } else { null() }
    }

    mutating func add(_ key: EventKey, _ flag: Bool) {
        begin(key)
        JSONWriter.append(flag, to: &bytes)
    }

    mutating func add(_ key: EventKey, _ value: CeleryValue) {
        begin(key)
        JSONWriter.write(value, into: &bytes)
    }

    mutating func add(_ task: TaskEvent.Description) {
        add(.name, task.name)
        add(.args, task.args)
        add(.kwargs, task.kwargs)
        add(.rootID, task.rootID)
        add(.parentID, task.parentID)
        addTimes(task)
        if let queue = task.queue { add(.queue, queue) }
        if let group = task.groupID { add(.groupID, group) }
        if let chord = task.chord {
            add(.chordID, chord.id)
            add(.chordTask, chord.task)
        }
    }

    mutating func addTimes(_ task: TaskEvent.Description) {
        begin(.retries)
        JSONWriter.append(task.retries, to: &bytes)
        add(.eta, task.eta)
        add(.expires, task.expires)
    }

    private mutating func null() { bytes.append(contentsOf: "null".utf8) }

    private mutating func begin(_ key: EventKey) { bytes.append(contentsOf: key.bytes) }
}
