import CeleryProtocol

/// The frames between the worker and a Python child (`python/chard_worker/_protocol/channel.py`).
///
/// An order is its length, its kind, the job's number, a byte of flags, the length of a JSON text, that text, and a
/// body. A report is its length, its kind, the job's number, and the fields of that kind.
package enum PythonFrame {
    package enum Order: UInt8 {
        /// Run a task. The JSON is the message's `MessageJSON`.
        case run = 1
        /// Interrupt a task. The flags are an ``Interruption``.
        case interrupt = 2
        /// The reply to a `call`.
        case reply = 3
        /// Work for the main process. The JSON is `[name, arguments, message]`.
        case request = 4
    }

    package enum Report: UInt8 {
        /// The child can take jobs. The job's number is 1 if the process has OpenTelemetry's instrumentation of Celery,
        /// and otherwise 0.
        case ready = 1
        /// A job has ended. The frame has a ``PythonJobResult``, and then the task's CPU time and memory if they were
        /// measured.
        case end = 2
        /// A running task asks for one of Chard's features, in JSON. Any contents after that are its attachments.
        case call = 3
        /// A child of the prefork pool has received a signal to end that the worker has not sent. The job's number is 0
        /// if the child is idle.
        case signalled = 4
        /// A child has run the app's shutdown receivers, and is about to exit.
        case finished = 5
        /// Like `end`, from an interrupted async task whose threads or subtasks are still running. Its `end` follows.
        case outcome = 6
    }

    package enum Interruption: Equatable {
        /// Raise `SoftTimeLimitExceeded`.
        case softLimit
        /// Raise an exception that the task is not expected to handle.
        case stop
        /// The child has reached its task or memory limit, which `worker_process_shutdown` reports.
        case recycle
        /// This signal is meant for the task. Only for a process that runs one task at a time.
        case signal(Int32)

        package var flags: UInt16 {
            switch self {
            case .softLimit: 1
            case .stop: 2
            case .recycle: 3
            case .signal(let number): 128 | UInt16(truncatingIfNeeded: number)
            }
        }
    }

    /// The flags of a `run` order.
    package struct Flags: OptionSet {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// The child may leave storing a plain success to the worker.
        package static let mayHandOver = Flags(rawValue: 1)
        package static let isAcknowledgedLate = Flags(rawValue: 2)
        /// Monitors want the result's text, the task's log lines and its use of CPU and memory.
        package static let hasEvents = Flags(rawValue: 4)
        package static let ignoresResult = Flags(rawValue: 8)
        /// The task's time limits begin when the child calls `started`.
        package static let reportsStart = Flags(rawValue: 32)
        /// An earlier delivery may have made the task's writes. Python does not see the headers that say so.
        package static let mayRepeat = Flags(rawValue: 64)
        /// After `Throttled`, the worker keeps the message, so the child must not send a retry.
        package static let waitsInPlace = Flags(rawValue: 128)
        /// RabbitMQ has an alarm, so the child sends the task's own messages without waiting for confirms.
        package static let brokerIsBlocked = Flags(rawValue: 256)
    }

    /// The positions of the fields in an order's header. The flags have two bytes, and numbers four.
    private enum Offset {
        static let length = 0
        static let kind = 4
        static let job = 5
        static let flags = 9
        static let jsonLength = 11
        static let json = 15
    }

    /// Encodes an order. `json` appends its JSON text to the frame.
    package static func order(
        _ kind: Order,
        job: UInt32,
        flags: UInt16 = 0,
        body: ArraySlice<UInt8> = [],
        json: (inout [UInt8]) -> Void = { _ in }
    ) -> [UInt8] {
        var frame: [UInt8] = []
        frame.reserveCapacity(body.count + 1024)
        frame.append(contentsOf: repeatElement(0, count: Offset.json))
        json(&frame)
        set(frame.count - Offset.json, at: Offset.jsonLength, in: &frame)
        frame.append(contentsOf: body)

        // The length counts everything after its own field.
        set(frame.count - Offset.kind, at: Offset.length, in: &frame)
        frame[Offset.kind] = kind.rawValue
        set(Int(job), at: Offset.job, in: &frame)
        frame[Offset.flags] = UInt8(flags >> 8)
        frame[Offset.flags + 1] = UInt8(truncatingIfNeeded: flags)
        return frame
    }

    /// Writes a number as four bytes in big-endian order.
    private static func set(_ number: Int, at offset: Int, in frame: inout [UInt8]) {
        for index in 0..<4 { frame[offset + index] = UInt8(truncatingIfNeeded: number >> (24 - 8 * index)) }
    }
}
