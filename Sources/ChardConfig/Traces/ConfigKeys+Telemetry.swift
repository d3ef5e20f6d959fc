extension ConfigKeys {
    /// The variables are those of OpenTelemetry's SDKs
    /// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/).
    public enum Telemetry {
        public static let service = ConfigKey(
            "service",
            "The name under which traces show this process; default chard.",
            environment: "OTEL_SERVICE_NAME"
        )
        public static let sample = ConfigKey(
            "sample",
            "Share of the traces beginning here that is recorded, 0 to 1; others are when their parent is; default 1.",
            environment: "OTEL_TRACES_SAMPLER_ARG"
        )
        public static let otlp = ConfigKey("otlp", "Where traces go.", isScalar: false)
        public static let all = [service, sample, otlp]
    }

    public enum OTLP {
        public static let url = ConfigKey(
            "url",
            "http:// or https:// URL of a receiver of OTLP over HTTP, e.g. http://jaeger:4318; /v1/traces is added; "
                + "default none: nothing is traced.",
            environment: "OTEL_EXPORTER_OTLP_ENDPOINT"
        )
        public static let tracesURL = ConfigKey(
            "traces_url",
            "The whole URL for traces, where it is not `url` and /v1/traces.",
            environment: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
        )
        public static let headers = ConfigKey(
            "headers",
            "Headers of each request, `name=value`, values percent-encoded; default none.",
            environment: "OTEL_EXPORTER_OTLP_HEADERS"
        )
        public static let timeout = ConfigKey(
            "timeout",
            "Duration that a request may take, 0.1 s to 10 min, default 10."
        )
        public static let all = [url, tracesURL, headers, timeout]
    }
}
