/// What is known about the memory of a process that has exited.
package struct ProcessDeath: Sendable, Hashable {
    /// The peak resident bytes of the process, or of a subprocess that it waited for (`ru_maxrss`).
    package var peakMemory: Int?
    /// Whether the process was killed for lack of memory, by the kernel or by Chard.
    package var isOutOfMemory = false
    /// The container's memory limit, if Chard killed the process to stay below it.
    package var guardedLimit: Int?
    /// Whether these values describe the ``ForkServer``, whose exit has also ended the process.
    package var isOfParent = false

    package init(peakMemory: Int? = nil, isOutOfMemory: Bool = false, isOfParent: Bool = false) {
        self.peakMemory = peakMemory
        self.isOutOfMemory = isOutOfMemory
        self.isOfParent = isOfParent
    }

    /// A sentence for a log line or an exception, with a space before it. Empty if nothing is known.
    package var sentence: String {
        let mebibyte = 1 << 20
        let subject = isOfParent ? "parent process" : "process"
        let size = peakMemory.map { "\(($0 + mebibyte / 2) / mebibyte) MiB" }
        guard isOutOfMemory else {
            guard let size else { return "" }
            return " The \(subject) had used up to \(size) of memory."
        }

        let cause: String
        if let guardedLimit {
            let limit = "\(guardedLimit / mebibyte) MiB"
            cause = " Chard killed the \(subject) because the container was near its memory limit of \(limit)"
        } else {
            cause = " The kernel killed the \(subject) because memory ran out"
        }
        guard let size else { return "\(cause)." }
        return "\(cause); it had used \(size)."
    }
}
