import CeleryProtocol
import ChardIO
import OrderedCollections

/// What `inspect` says of tasks (`celery/worker/request.py`, `Request.info`).
package struct TaskInfo: WorkerComponent {
    package let context: WorkerContext

    package init(context: WorkerContext) {
        self.context = context
    }

    /// Arguments of more bytes are kept as their short text where they would be kept for long.
    private static let mostBytesKept = 8192

    /// So many bytes of arguments an answer has at most; a client waits for a second, usually.
    private static let mostBytesTold = 1 << 20

    /// Celery's TASK_INFO of several tasks. Arguments beyond what fits into an answer are the texts that the sender made of them.
    package func all(_ tasks: [(message: TaskMessage, run: TaskRun?)], safe: Bool = false) -> [CeleryValue] {
        var room = Self.mostBytesTold
        return tasks.map { message, run in
            let fits = message.payloadSize <= room
            if fits { room -= message.payloadSize }
            return one(message, run: run, safe: safe || !fits)
        }
    }

    /// Celery's TASK_INFO.
    ///
    /// - Parameters:
    ///   - run: Nil when the task has not begun.
    ///   - safe: Show the arguments as the texts that the sender made of them.
    package func one(_ message: TaskMessage, run: TaskRun? = nil, safe: Bool = false) -> CeleryValue {
        let delivery = message.deliveryInfo
        let keys = configuration.encryption.keys
        let arguments = safe || message.isOpaque || keys != nil ? nil : try? message.body.values(limits: context.limits)
        let start = run.flatMap { startTime(of: $0) }
        return [
            "id": .string(message.id),
            "name": .string(message.name),
            "args": arguments.map { .array($0.args) } ?? .string(keys?.hiding(arguments: message.argsRepr) ?? message.argsRepr),
            "kwargs": arguments.map { .map($0.kwargs) } ?? .string(keys?.hiding(arguments: message.kwargsRepr) ?? message.kwargsRepr),
            "type": .string(message.task),
            "hostname": .string(nodename),
            "time_start": start.map { .double($0) } ?? .null,
            "acknowledged": .bool(
                start != nil && (run?.known.rules.delivery == .atMostOnce || run?.delivery.hold?.isHeld == true)
            ),
            "delivery_info": [
                "exchange": .string(delivery.exchange),
                "routing_key": .string(delivery.routingKey),
                "priority": delivery.priority.map { .int(Int($0)) } ?? .null,
                "redelivered": .bool(delivery.redelivered),
            ],
            "worker_pid": run.map { .int(Int($0.process?.processID ?? celery.processID)) } ?? .null,
        ]
    }

    /// TASK_INFO of a message that is about to leave this worker's memory.
    func kept(_ message: TaskMessage) -> CeleryValue {
        one(message, safe: message.body.size > Self.mostBytesKept)
    }

    /// Seconds since 1970; nil while a repeat still asks whether it may run.
    private func startTime(of run: TaskRun) -> Double? {
        let elapsed = run.elapsed(at: .now)
        return elapsed == 0 ? nil : WallClock.seconds - Double(elapsed) / 1e9
    }
}

extension TaskBody {
    /// Bytes of the arguments, where they are not parsed.
    fileprivate var size: Int {
        switch self {
        case .json(_, let args, let kwargs, _): args.count + kwargs.count
        case .values: .max
        }
    }
}
