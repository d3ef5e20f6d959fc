extension ConfigKeys {
    /// A task of queues.yaml that is not Swift; stands in `tasks.<name>` beside the other options.
    public enum ExternalTask {
        public static let command = ConfigKey(
            "command",
            "The program and arguments that run the task. It reads JSON from standard input and writes JSON to "
                + "standard output.",
            isScalar: false
        )
        public static let environment = ConfigKey(
            "env",
            "Environment variables for the command, in addition to the worker's.",
            isScalar: false
        )
        public static let directory = ConfigKey(
            "cwd",
            "The command's working directory. Default: the worker's, or the directory of queues.yaml if the "
                + "command's files exist only there."
        )
        public static let http = ConfigKey("http", "http:// or https:// URL of an endpoint that runs the task.")
        public static let method = ConfigKey("method", "The HTTP method: POST, PUT or PATCH. Default: POST.")
        public static let headers = ConfigKey(
            "headers",
            "Request headers. ${NAME} is replaced with the value of that environment variable.",
            isScalar: false
        )
        public static let maxOutput = ConfigKey(
            "max_output",
            "Maximum size of the output or response, 1KiB to 256MiB. Default: 16MiB."
        )
        public static let all = [command, environment, directory, http, method, headers, maxOutput, TLS.block]
    }
}
