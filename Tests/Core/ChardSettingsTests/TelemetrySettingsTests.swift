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
        #expect(try parse("{}", ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://jaeger:4317"]).warnings.count == 1)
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
