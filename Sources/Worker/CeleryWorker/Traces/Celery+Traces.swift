import ChardTelemetry
import Instrumentation
import Synchronization

extension Celery {
    /// The one tracer that a process can have from here.
    private static let tracer = Mutex<OTLPTracer?>(nil)

    /// Begins to record traces, if the settings say where they go (`telemetry.otlp.url`) and the program has not given
    /// `InstrumentationSystem` an instrument of its own.
    ///
    /// `runWorker` does so by itself. Call it before HTTP clients are made: AsyncHTTPClient's look for a tracer only then.
    public func startTraces() {
        let settings = configuration.telemetry
        guard let url = settings.tracesURL, InstrumentationSystem.instrument is NoOpInstrument else { return }
        var options = OTLPOptions(url: url)
        options.headers = settings.headers
        options.timeout = settings.timeout
        options.client = settings.client
        options.sample = settings.sample
        options.resource = [
            "service.name": settings.service, "service.version": ChardVersion.current, "host.name": Hostname.full,
            "process.pid": "\(processID)", "telemetry.sdk.name": "chard", "telemetry.sdk.language": "swift",
        ]
        options.resource["deployment.environment.name"] = configuration.environment.name
        let new = OTLPTracer(options, logger: logger)
        let isFirst = Self.tracer.withLock { tracer in
            guard tracer == nil else { return false }
            tracer = new
            return true
        }
        if isFirst { InstrumentationSystem.bootstrap(new) }
    }

    /// Sends the spans that have ended; to be called before the process ends. Returns when that is done, at the latest
    /// after `limit`.
    public func flushTraces(within limit: Duration = .seconds(3)) async {
        await Self.tracer.withLock { $0 }?.flush(within: limit)
    }
}
