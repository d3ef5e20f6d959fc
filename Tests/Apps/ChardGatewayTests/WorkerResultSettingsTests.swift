import CeleryWorker
import Testing

@testable import ChardGateway

struct WorkerResultSettingsTests {
    private func obstacle(
        backend: String = "redis://:**@cache:6379/2",
        _ conf: CeleryValue? = [:],
        own: String = "",
        hasSeenResults: Bool = false
    ) throws -> String? {
        let settings = try WorkerConfiguration.parse("result_backend: {url: 'redis://localhost/2'\(own)}").resultBackend
        let report: CeleryValue = ["ok": .string("loader -> x\nsettings -> transport:amqp results:\(backend)\n\nx: 1")]
        return WorkerResultSettings(report: report, conf: conf).obstacle(for: settings, hasSeenResults: hasSeenResults)
    }

    private let prefixed: CeleryValue = ["result_backend_transport_options": ["global_keyprefix": "********"]]

    @Test(arguments: ["disabled", "rpc://", "db+postgresql://db/shop", "redis://cache:6379/0"])
    func anotherBackendHidesResults(_ backend: String) throws { #expect(try obstacle(backend: backend) != nil) }

    @Test(arguments: [
        "redis://other-name/2", "rediss://cache/2?ssl_cert_reqs=none", "sentinel://a:26379/0", "redis://a",
    ])
    func whatMayBeTheSameServerIsNotReported(_ backend: String) throws {
        #expect(try obstacle(backend: backend) == nil)
    }

    @Test func theSerializerIsFoundUnderDjangosName() throws {
        #expect(try obstacle(["CELERY_RESULT_SERIALIZER": "msgpack"]) == "has the result_serializer msgpack")
    }

    @Test func aKeyPrefixIsReportedOnlyIfOneSideLacksItAndNoResultWasSeen() throws {
        #expect(try obstacle(prefixed) != nil && obstacle(own: ", key_prefix: 'a:'") != nil)
        #expect(try obstacle(prefixed, own: ", key_prefix: 'a:'") == nil)
        #expect(try obstacle(prefixed, hasSeenResults: true) == nil)
        #expect(try obstacle(["error": "denied"], own: ", key_prefix: 'a:'") == nil)
    }

    @Test(
        arguments: [(.int(90), 90), ("1:00:30", 3630), ("2 days, 0:00:00", 172_800), (.null, nil), (0, nil)]
            as [(CeleryValue, Int?)]
    )
    func theLifetimeOfResults(_ value: CeleryValue, _ seconds: Int?) {
        let settings = WorkerResultSettings(report: nil, conf: ["CELERY_TASK_RESULT_EXPIRES": value])
        #expect(settings.resultLifetime == seconds.map { .seconds($0) })
    }
}
