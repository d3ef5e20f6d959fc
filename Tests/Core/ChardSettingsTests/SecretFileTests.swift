import ChardAMQP
import ChardHTTP
import ChardRedis
import ChardTestSettings
@testable import ChardSettings
import Foundation
import Testing

@testable import ChardSettings
@testable import ChardConfig

@Suite("Settings from files that variables name")
struct SecretFileTests {
    @Test("The file's text is the value, without the newline at its end")
    func values() throws {
        let files = try SecretFiles([
            "broker": "amqp://u:pa ss@one;amqp://two\n", "redis": "redis://:pw@r/3\r\n", "management": "http://m:1",
            "concurrency": "3\n", "prefix": " app \n\n",
        ])
        let settings = try configuration(
            "broker: {urls: [amqp://file]}\nworker: {concurrency: 1}",
            environment: [
                "CELERY_BROKER_URL_FILE": files["broker"], "CELERY_RESULT_BACKEND_FILE": files["redis"],
                "CHARD_MANAGEMENT_URL_FILE": files["management"], "CHARD_WORKER_CONCURRENCY_FILE": files["concurrency"],
                "CHARD_RESULT_BACKEND_KEY_PREFIX_FILE": files["prefix"], "CHARD_WORKER_HOSTNAME_FILE": "",
            ]
        )
        #expect(settings.broker.urls.map(\.host) == ["one", "two"])
        #expect(settings.broker.urls.first?.password == "pa ss")
        #expect(settings.resultBackend.url?.database == 3)
        #expect(settings.resultBackend.keyPrefix == " app ")
        #expect(settings.management.url?.host == "m")
        #expect(settings.worker.concurrency == 3)
        #expect(settings.warnings.isEmpty)
    }

    @Test("As editors save them", arguments: ["\u{feff}amqp://u:pw@h", "amqp://u:pw@h\r\n", " amqp://u:pw@h ", "\"amqp://u:pw@h\"\n"])
    func saved(text: String) throws {
        let files = try SecretFiles(["broker": text])
        let urls = try configuration(nil, environment: ["CELERY_BROKER_URL_FILE": files["broker"]]).broker.urls
        #expect(urls.map(\.password) == ["pw"] && urls.map(\.host) == ["h"])
    }

    @Test("The command line wins, and the file is then not read")
    func commandLine() throws {
        var overrides = ConfigurationOverrides()
        overrides.broker = "amqp://cli"
        let environment = ["CELERY_BROKER_URL_FILE": "/no/such"]
        let settings = try configuration(nil, environment: environment, overrides: overrides)
        #expect(settings.broker.urls.map(\.host) == ["cli"])
        #expect(settings.warnings.isEmpty)
    }

    @Test("A file that can't be used is one line")
    func refused() throws {
        let files = try SecretFiles(["empty": "\n", "void": "", "good": "amqp://one"])
        func problem(_ file: String, _ more: [String: String] = [:]) -> [String] {
            problems(nil, environment: ["CELERY_BROKER_URL_FILE": file].merging(more) { $1 })
        }
        #expect(
            problem("/no/such") == [
                "CELERY_BROKER_URL_FILE: cannot read /no/such: no such file, or permission denied"
            ]
        )
        #expect(problem("/tmp") == ["CELERY_BROKER_URL_FILE: cannot read /tmp: not a readable file"])
        #expect(
            problem(files["empty"]) == [
                "CELERY_BROKER_URL_FILE: \(files["empty"]) is empty; it must contain the value"
            ]
        )
        #expect(problem(files["void"]) == ["CELERY_BROKER_URL_FILE: \(files["void"]) is empty; it must contain the value"])
        #expect(
            problem(files["good"], ["CELERY_BROKER_URL": "amqp://two"]) == [
                "CELERY_BROKER_URL_FILE: set either CELERY_BROKER_URL or CELERY_BROKER_URL_FILE, not both"
            ]
        )
        #expect(problem(files["good"], ["CELERY_BROKER_URL": ""]).isEmpty)
    }

    @Test(
        "What the file holds is not repeated",
        arguments: [
            "CELERY_BROKER_URL", "CELERY_RESULT_BACKEND", "CHARD_MANAGEMENT_URL",
            "CHARD_WORKER_CONCURRENCY", "CHARD_WORKER_GRACE_PERIOD", "CHARD_WORKER_LOG_LEVEL", "CHARD_WORKER_GOSSIP",
            "CHARD_BROKER_FAILOVER", "CHARD_BROKER_TLS_CA", "CHARD_WORKER_ACCEPT_CONTENT", "CHARD_WORKER_AUTOSCALE",
            "CHARD_WORKER_MAX_BODY_SIZE", "CHARD_BEAT_TIMEZONE",
        ]
    )
    func hidden(variable: String) throws {
        let files = try SecretFiles(["secret": "hunter2"])
        let found = problems(nil, environment: ["\(variable)_FILE": files["secret"]])
        #expect(found.count == 1)
        #expect(found.first?.hasPrefix("\(variable)_FILE: ") == true)
        #expect(found.first?.contains("hunter2") == false)
    }
}

/// Files that are deleted with this object.
private final class SecretFiles {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("chard-\(UUID().uuidString)")

    init(_ texts: [String: String]) throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        for (name, text) in texts { try Data(text.utf8).write(to: folder.appendingPathComponent(name)) }
    }

    deinit { try? FileManager.default.removeItem(at: folder) }

    subscript(_ name: String) -> String { folder.appendingPathComponent(name).path }
}
