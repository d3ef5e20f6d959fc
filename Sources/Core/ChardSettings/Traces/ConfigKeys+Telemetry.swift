extension ConfigKeys {
    /// The variables are those of OpenTelemetry's SDKs
    /// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/).
    public enum Telemetry {
        public static let service = ConfigKey(
            "service",
            "The service name in traces. Default: chard.",
            environment: "OTEL_SERVICE_NAME"
        )
        public static let sample = ConfigKey(
            "sample",
            "The fraction of new traces that is sampled, 0 to 1. Spans with a parent follow the parent's decision. "
                + "Default: 1.",
            environment: "OTEL_TRACES_SAMPLER_ARG"
        )
        public static let otlp = ConfigKey("otlp", "The OTLP exporter for traces.", isScalar: false)
        public static let all = [service, sample, otlp]
    }

    public enum OTLP {
        public static let url = ConfigKey(
            "url",
            "The base URL of an OTLP/HTTP receiver, for example http://jaeger:4318. /v1/traces is appended. Default: "
                + "none, so tracing is disabled.",
            environment: "OTEL_EXPORTER_OTLP_ENDPOINT"
        )
        public static let tracesURL = ConfigKey(
            "traces_url",
            "The full URL for traces, if it is not `url` followed by /v1/traces.",
            environment: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
        )
        public static let headers = ConfigKey(
            "headers",
            "Request headers, as a list of `name=value` with percent-encoded values. Default: none.",
            environment: "OTEL_EXPORTER_OTLP_HEADERS"
        )
        public static let timeout = ConfigKey("timeout", "Request timeout, 100ms to 10m. Default: 10s.")
        public static let all = [url, tracesURL, headers, timeout, TLS.block]
    }
}
