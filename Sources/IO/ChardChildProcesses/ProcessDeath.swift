/// What is known about the memory of a process that has exited.
package struct ProcessDeath: Sendable, Hashable {
    /// The most resident bytes that it, or a subprocess that it waited for, has had (`ru_maxrss`).
    package var peakMemory: Int?
    /// Whether it was killed for lack of memory, by the kernel or by this process.
    package var isOutOfMemory = false
    /// The container's memory limit, if this process killed it to stay below that.
    package var guardedLimit: Int?
    /// Whether this describes the ``ForkServer``, which took the process with it.
    package var isOfParent = false

    package init(peakMemory: Int? = nil, isOutOfMemory: Bool = false, isOfParent: Bool = false) {
        self.peakMemory = peakMemory
        self.isOutOfMemory = isOutOfMemory
        self.isOfParent = isOfParent
    }

    /// A sentence for a log line or an exception, with a space before it. Empty if nothing is known.
    package var sentence: String {
        let subject = isOfParent ? "parent process" : "process"
        let size = peakMemory.map { "\(($0 + (1 << 19)) >> 20) MiB" }
        guard isOutOfMemory else { return size.map { " The \(subject) had used up to \($0) of memory." } ?? "" }
        let cause =
            guardedLimit.map {
                " Chard killed the \(subject) because the container was near its memory limit of \($0 >> 20) MiB"
            } ?? " The kernel killed the \(subject) because memory ran out"
        return cause + (size.map { "; it had used \($0)." } ?? ".")
    }
}
