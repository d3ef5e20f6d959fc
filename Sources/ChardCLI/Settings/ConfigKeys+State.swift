import CeleryWorker

extension ConfigKeys {
    enum State {
        static let url = ConfigKey("url", "The Redis URL for shared state. Default: result_backend.url.")
        static let sessionTTL = ConfigKey(
            "session_ttl",
            "How long a session is kept after its last change, or none to keep it forever. Default: 1d."
        )
        static let compressAbove = ConfigKey(
            "compress_above",
            "Size in bytes above which sessions and agent states are compressed. Default: 1024."
        )
        static let all = [url, sessionTTL, compressAbove]
    }
}
