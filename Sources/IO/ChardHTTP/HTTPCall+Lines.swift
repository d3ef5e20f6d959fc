import ChardIO

extension HTTPCall {
    /// How a streamed answer is bounded, beside the call's own `timeout` and `maxBytes`, which hold for all of it.
    package struct StreamLimits: Sendable {
        /// The longest time without a byte.
        package var silence: Duration
        /// The longest wait for the first byte of the body; nil: `silence`.
        package var beginning: Duration?
        /// The longest line that is read, in bytes.
        package var maxLine: Int

        package init(silence: Duration, beginning: Duration? = nil, maxLine: Int) {
            self.silence = silence
            self.beginning = beginning
            self.maxLine = maxLine
        }
    }

    /// Sends it and hands over the lines of a good answer as they come, without their ends; cancelled with the task.
    ///
    /// - Parameter onLine: Called in order, for answers with a status from 200 to 299 only. The next line waits for it.
    /// - Returns: The answer; its body is empty where lines were handed over, else its beginning.
    /// - Throws: `Failure`, `CancellationError`, or what `onLine` throws.
    package func lines(
        _ limits: StreamLimits,
        onLine: @escaping @Sendable ([UInt8]) async throws -> Void
    ) async throws -> Answer {
        let limit = limits.maxLine
        let begin = LineSplitter(maxBytes: limit + 1)
        var (answer, splitter) = try await reduce(
            into: begin,
            silence: limits.silence,
            beginning: limits.beginning
        ) { splitter, bytes in
            for line in splitter.append(bytes) {
                guard line.count <= limit else { throw Failure.tooLarge }
                try await onLine(line)
            }
        }
        if let rest = splitter.end() { try await onLine(rest) }
        return answer
    }
}
