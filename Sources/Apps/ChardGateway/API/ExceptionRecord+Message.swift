import CeleryWorker

extension ExceptionRecord {
    /// The app's own exception, which Celery wraps if its constructor does not take its `args`.
    var unwrapped: ExceptionRecord {
        guard type == "UnpickleableExceptionWrapper", message.count >= 3, let module = message[0].stringValue,
            let name = message[1].stringValue, let arguments = message[2].arrayValue
        else { return self }
        return ExceptionRecord(module: module, type: name, message: arguments)
    }

    /// The message for a client in any language. Unlike `pythonString`, it does not print several arguments as a tuple.
    var plainMessage: String {
        let parts = message.map(PythonRepr.str)
        switch (module, type) {
        case ("billiard.exceptions", "TimeLimitExceeded"):
            guard message.first?.doubleValue != nil else { return "the task exceeded its time limit" }
            return "the task exceeded its time limit of \(parts[0]) s"
        case ("billiard.exceptions", "SoftTimeLimitExceeded"):
            return "the task exceeded its soft time limit"
        case ("builtins", _) where parts.count == 2 && message[0].intValue != nil && Self.osErrors.contains(type):
            return "[Errno \(parts[0])] \(parts[1])"
        default:
            return parts.count > 1 ? parts.joined(separator: ", ") : pythonString
        }
    }

    private static let osErrors: Set = [
        "OSError", "BlockingIOError", "BrokenPipeError", "ChildProcessError", "ConnectionError",
        "ConnectionAbortedError", "ConnectionRefusedError", "ConnectionResetError", "FileExistsError",
        "FileNotFoundError", "InterruptedError", "IsADirectoryError", "NotADirectoryError", "PermissionError",
        "ProcessLookupError", "TimeoutError",
    ]
}
