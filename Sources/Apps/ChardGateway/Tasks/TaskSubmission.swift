import CeleryWorker

/// One task of a request, on its way to the broker.
struct TaskSubmission: Sendable {
    /// The longest delay of a task, which is a year.
    static let maxDelaySeconds = 365 * 86_400

    /// Holds only what the client has asked for until it is authorized. The gateway then adds the ID and its own headers.
    var call: TaskCall
    /// The tenant that the client has named.
    var tenant: CeleryValue?
    /// The URL to notify when the task ends.
    var webhook: String?
    /// The environment that the client has named.
    var environment: String?

    /// The time until the task's earliest start.
    func delay(from now: Timestamp) -> Duration {
        let untilETA = call.options.eta.map {
            Duration.microseconds($0.microsecondsSince1970 - now.microsecondsSince1970)
        }
        return max(.zero, untilETA ?? call.options.countdown ?? .zero)
    }
}

extension TaskSubmission {
    /// - Parameter body: A valid `TaskSchemas.request`.
    init(_ body: CeleryValue, now: Timestamp) throws(Problem) {
        var name = ""
        var args: [CeleryValue] = []
        var kwargs: CeleryMap = [:]
        var options = SendOptions()
        var tenant: CeleryValue? = nil
        var webhook: String? = nil
        var environment: String? = nil
        for (key, value) in body.mapValue ?? [:] {
            switch key {
            case "task": name = value.stringValue ?? ""
            case "args": args = value.arrayValue ?? []
            case "kwargs": kwargs = value.mapValue ?? [:]
            case "countdown": options.countdown = value.doubleValue.map { .seconds($0) }
            case "eta": options.eta = value.stringValue.flatMap { Timestamp(iso: $0.uppercased()) }
            case "expires": options.expires = value.doubleValue.map { .seconds($0) }
            case "priority": if let number = value.intValue { options.priority = UInt8(clamping: number) }
            case "queue": options.queue = value.stringValue
            case "headers": options.headers = value.mapValue ?? [:]
            case "session": options.sessionID = value.stringValue
            case "tenant": tenant = value
            case "environment": environment = value.stringValue
            case "webhook": webhook = value.stringValue
            default: break
            }
        }

        let call = TaskCall(name, args: args, kwargs: kwargs, options)
        self.init(call: call, tenant: tenant, webhook: webhook, environment: environment)
        try validate(now: now)
    }

    /// Checks the rules that the schema cannot express.
    private func validate(now: Timestamp) throws(Problem) {
        guard call.options.eta == nil || call.options.countdown == nil else {
            throw Problem(.invalid, "the task has both eta and countdown; remove one")
        }
        guard delay(from: now) <= .seconds(Self.maxDelaySeconds) else {
            throw Problem(.invalid, "eta is more than a year ahead")
        }
        guard call.name.utf8.allSatisfy({ $0 > UInt8(ascii: " ") && $0 != UInt8(ascii: "\u{7F}") }) else {
            throw Problem(.invalid, "the task's name contains a space or a control character")
        }
    }
}
