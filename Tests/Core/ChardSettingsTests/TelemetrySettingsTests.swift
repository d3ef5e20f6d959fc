@testable import ChardSettings
import Testing

@testable import ChardSettings
@testable import ChardConfig

@Suite("Settings: telemetry")
struct TelemetrySettingsTests {
    private func parse(_ yaml: String, _ environment: [String: String] = [:]) throws -> WorkerConfiguration {
        try WorkerConfiguration.parse(yaml, environment: environment)
    }

    @Test func nothingIsTracedByDefault() throws {
        #expect(try parse("{}").telemetry.tracesURL == nil)
    }

    @Test func everythingIsRead() throws {
        let settings = try parse(
            """
            telemetry:
              service: images
              sample: 0.1
              otlp: {url: "http://jaeger:4318/", headers: ["authorization=Basic%20YTpi==", "x-scope = a"], timeout: 2s}
            """
        ).telemetry
        #expect(settings.tracesURL == "http://jaeger:4318/v1/traces" && settings.service == "images")
        #expect(settings.sample == 0.1 && settings.timeout == .seconds(2))
        #expect(settings.headers.map { "\($0.name): \($0.value)" } == ["authorization: Basic YTpi==", "x-scope: a"])
    }

    @Test func openTelemetrysVariablesCount() throws {
        let variables = [
            "OTEL_EXPORTER_OTLP_ENDPOINT": "http://all:4318", "OTEL_SERVICE_NAME": "s",
            "OTEL_TRACES_SAMPLER_ARG": "0.5",
            "OTEL_EXPORTER_OTLP_HEADERS": "a=1,b=2",
        ]
        let settings = try parse("{}", variables).telemetry
        #expect(settings.tracesURL == "http://all:4318/v1/traces" && settings.service == "s" && settings.sample == 0.5)
        #expect(settings.headers.map(\.value) == ["1", "2"])
        let whole = variables.merging(["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "https://traces/here"]) { $1 }
        #expect(try parse("{}", whole).telemetry.tracesURL == "https://traces/here")
    }

    @Test func aVariableMeantForOthersHarmsNobody() throws {
        let configuration = try parse("{}", ["OTEL_TRACES_SAMPLER_ARG": "endpoint=http://x"])
        #expect(configuration.telemetry.sample == 1 && configuration.warnings.count == 1)
    }

    @Test(arguments: [
        ("SDK_DISABLED=TRUE", false, 0), ("SDK_DISABLED=false", true, 0), ("SDK_DISABLED=", true, 0),
        ("SDK_DISABLED=1", true, 1), ("SDK_DISABLED=true EXPORTER_OTLP_ENDPOINT=collector:4317", false, 0),
        ("TRACES_EXPORTER=none", false, 0), ("TRACES_EXPORTER=zipkin", false, 1),
        ("TRACES_EXPORTER=console,OTLP", true, 0), ("TRACES_EXPORTER=", true, 0),
        ("TRACES_SAMPLER=always_off", false, 0),
        ("EXPORTER_OTLP_PROTOCOL=grpc", false, 1), ("EXPORTER_OTLP_PROTOCOL=http/json", false, 1),
        ("EXPORTER_OTLP_PROTOCOL=pigeon", true, 1), ("EXPORTER_OTLP_TRACES_PROTOCOL=grpc", false, 1),
        ("EXPORTER_OTLP_PROTOCOL=grpc EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", true, 0),
        ("EXPORTER_OTLP_PROTOCOL=grpc EXPORTER_OTLP_ENDPOINT=collector:4317", false, 1),
        ("EXPORTER_OTLP_PROTOCOL=grpc EXPORTER_OTLP_ENDPOINT= EXPORTER_OTLP_HEADERS=secret", false, 0),
        ("EXPORTER_OTLP_ENDPOINT=collector:4318", false, 1), ("EXPORTER_OTLP_ENDPOINT=http://h:4317", false, 1),
        ("EXPORTER_OTLP_ENDPOINT=http://h:4317 EXPORTER_OTLP_PROTOCOL=http/protobuf", true, 0),
        ("EXPORTER_OTLP_TRACES_ENDPOINT=unix:///run/otel", false, 1), ("EXPORTER_OTLP_HEADERS=secret", false, 1),
        ("SERVICE_NAME=“shop”", false, 1), ("EXPORTER_OTLP_HEADERS_FILE=/no/such/file", false, 1),
    ])
    func noVariableStopsAProgram(variables: String, exports: Bool, warnings: Int) throws {
        var environment = ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://h:4318"]
        for variable in variables.split(separator: " ") {
            let parts = variable.split(separator: "=", omittingEmptySubsequences: false)
            environment["OTEL_\(parts[0])"] = String(parts[1])
        }
        let configuration = try parse("{}", environment)
        #expect((configuration.telemetry.tracesURL != nil) == exports)
        #expect(configuration.warnings.count == warnings && !"\(configuration.warnings)".contains("secret"))
    }

    @Test func theSwitchesApplyToTheFilesURLButTheProtocolDoesNot() throws {
        let yaml = "telemetry: {otlp: {url: 'http://h'}}"
        #expect(try parse(yaml, ["OTEL_SDK_DISABLED": "true"]).telemetry.tracesURL == nil)
        #expect(try parse(yaml, ["OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"]).telemetry.tracesURL != nil)
        #expect(try parse(yaml, ["OTEL_TRACES_SAMPLER": "parentbased_always_off"]).telemetry.sample == 0)
        #expect(try parse("telemetry: {otlp: {url: 'http://h:4317'}}").warnings.count == 1)
    }

    @Test func aPlainEndpointGetsNoSpansThatWereMeantForTLS() throws {
        let yaml = "telemetry: {otlp: {tls: {ca: /dev/null}}}"
        let configuration = try parse(yaml, ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://h"])
        #expect(configuration.telemetry.tracesURL == nil && configuration.warnings.count == 1)
    }

    @Test(arguments: [
        "otlp: {url: jaeger}", "otlp: {url: 'ftp://jaeger'}", "otlp: {headers: [secret]}", "sample: 2", "sample: much",
        "otlp: {uri: 'http://jaeger'}",
    ]) func whatIsWrongIsSaid(yaml: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse("telemetry: {\(yaml)}") }
        #expect(error?.problems.count == 1 && "\(error.map { "\($0)" } ?? "")".contains("telemetry."))
        #expect(error.map { "\($0)".contains("secret") } == false)
    }
}
