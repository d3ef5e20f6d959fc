import CeleryWorker

/// Chooses the `X-Request-ID` of a request, which appears in its response, in the log and in its tasks.
enum RequestID {
    /// The client's ID if it is safe for logs and headers, or a new one.
    static func accepted(_ id: String?) -> String {
        let visibleASCII = UInt8(ascii: "!")...UInt8(ascii: "~")
        guard let id, (1...128).contains(id.utf8.count), id.utf8.allSatisfy(visibleASCII.contains) else {
            return TaskID.make()
        }
        return id
    }
}
