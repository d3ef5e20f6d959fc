import ChardAMQP
import ChardTestSettings
import Foundation
import Testing

@testable import ChardConfig
@testable import ChardSettings

/// Settings as editors, Windows, word processors and web pages save or paste them.
@Suite("Settings: as people save them")
struct SavedFormsTests {
    private static let sample = """
        # Größe
        worker:
          concurrency: 3
        queues:
          mail:
            routes: ["mail.*", sms.*]
            priority: 7
        """
    private static let clean = Array(sample.utf8)

    private static func utf16(_ text: String, bigEndian: Bool, mark: Bool) -> [UInt8] {
        ((mark ? [0xfeff] : []) + Array(text.utf16)).flatMap { unit in
            bigEndian ? [UInt8(unit >> 8), UInt8(unit & 0xff)] : [UInt8(unit & 0xff), UInt8(unit >> 8)]
        }
    }

    private static let forms: [String: [UInt8]] = [
        "clean": clean,
        "byte order mark": [0xef, 0xbb, 0xbf] + clean,
        "UTF-16, little endian": utf16(sample, bigEndian: false, mark: true),
        "UTF-16, big endian": utf16(sample, bigEndian: true, mark: true),
        "UTF-16 without a mark": utf16(sample, bigEndian: false, mark: false),
        "Windows' line ends": Array(sample.replacing("\n", with: "\r\n").utf8),
        "old Macs' line ends": Array(sample.replacing("\n", with: "\r").utf8),
        "no-break spaces before a line": Array(sample.replacing("    pr", with: "\u{a0}\u{a0}\u{a0}\u{a0}pr").utf8),
        "no-break spaces around a value": Array(sample.replacing("priority: 7", with: "priority:\u{a0}7\u{a0}").utf8),
        "a zero-width space behind a value": Array((sample + "\u{200b}").utf8),
    ]

    @Test("The same settings", arguments: forms.keys.sorted())
    func same(form: String) throws {
        let text = try SettingsFile.text(of: try #require(Self.forms[form]))
        let settings = try configuration(text)
        #expect(settings.worker.concurrency == 3)
        #expect(settings.catalogue["mail"]?.routes.map(\.text) == ["mail.*", "sms.*"])
        #expect(settings.catalogue["mail"]?.priority == 7)
    }

    @Test(
        "Or the cause",
        arguments: [
            ("worker:\n\tconcurrency: 3", "queues.yaml:2: indented with a tab, which YAML does not allow; use spaces"),
            (
                "worker: {hostname: \u{201c}w\u{201d}}",
                "queues.yaml:1: worker.hostname: has typographic quotes; use straight quotes (\") or none"
            ),
            (
                "queues:\n  \u{201c}mail\u{201d}: {}",
                "queues.yaml:2: queues.\u{201c}mail\u{201d}: has typographic quotes; use straight quotes (\") or none"
            ),
            (
                "worker: {concurrency: \"1\u{a0}000\"}",
                "queues.yaml:1: worker.concurrency: must be a whole number from 1 to 65535, not \"1\u{a0}000\", which contains a "
                    + "no-break space (U+00A0)"
            ),
            (
                "{worker:\u{a0}1}",
                "queues.yaml:1: worker: unknown key; it contains a no-break space (U+00A0); use plain spaces"
            ),
            ("```yaml\nworker: {}", "queues.yaml:1: ` cannot start a value; put the value in quotes"),
        ]
    )
    func cause(yaml: String, problem: String) { #expect(problems(yaml).contains(problem)) }

    @Test("Files of other kinds")
    func files() {
        func problem(_ bytes: [UInt8]) -> String? {
            do {
                _ = try SettingsFile.text(of: bytes)
                return nil
            } catch { return error.description }
        }
        #expect(problem(Array("a: 1\nb: \"".utf8) + [0xe4, 0x22]) == "not UTF-8 text (line 2); save it as UTF-8")
        #expect(problem([0xff, 0xfe, 0x41]) == "damaged UTF-16 text; save it as UTF-8")
        #expect(problem([]) == nil)
    }

    @Test(
        "Variables",
        arguments: ["7", "7\r", " 7 ", "\u{feff}7", "7\u{200b}", "\u{a0}7", "\"7\"", "'7'", "\"7\"\r\n"]
    )
    func variables(value: String) throws {
        for name in ["CHARD_WORKER_CONCURRENCY", "\u{feff}CHARD_WORKER_CONCURRENCY"] {
            #expect(try configuration(nil, environment: [name: value]).worker.concurrency == 7)
        }
    }

    @Test("URLs in variables", arguments: ["\u{feff}amqp://h", "amqp://h\r", "\"amqp://h\"", " amqp://h "])
    func urls(value: String) throws {
        #expect(try configuration(nil, environment: ["CELERY_BROKER_URL": value]).broker.urls.map(\.host) == ["h"])
    }

    @Test(
        "Lists in variables",
        arguments: [
            "mail.*,sms.*", "\"mail.*, sms.*\"", "[\"mail.*\", \"sms.*\"]", "'mail.*','sms.*'", "[mail.*, sms.*]\r",
        ]
    )
    func lists(value: String) throws {
        let settings = try configuration("queues: {mail: {}}", environment: ["CHARD_QUEUES_MAIL_ROUTES": value])
        #expect(settings.catalogue["mail"]?.routes.map(\.text) == ["mail.*", "sms.*"])
    }

    @Test(
        "Routes that can match no task",
        arguments: ["'\"mail.*\"'", "\"mail.*, sms.*\"", "'[mail.*'", "\u{201c}mail.*\u{201d}"]
    )
    func routes(yaml: String) { #expect(problems("queues: {mail: {routes: \(yaml)}}").count == 1) }

    @Test("Nothing behind a key is what is inherited, and an empty text among names of one's own")
    func nothing() throws {
        let settings = try configuration(
            "defaults: {priority: 3}\nqueues: {a: {dead_letter: , priority: ~, concurrency: }}\n"
                + "tasks: {t: {command: [x], env: {X: ~, Y: , Z: none}}}"
        )
        let queue = try #require(settings.catalogue["a"])
        #expect(queue.deadLetter && queue.priority == 3 && queue.concurrency == 8)
        guard case .command(_, let variables, _) = settings.catalogue.settings(forTask: "t")?.external?.kind else {
            Issue.record("no command")
            return
        }
        #expect(variables == ["X": "", "Y": "", "Z": "none"])
    }

    @Test("A place for what others refer to")
    func anchors() throws {
        let yaml = "x-slow: &slow {concurrency: 1}\nqueues: {a: *slow, b: {<<: *slow, priority: 2}}"
        #expect(try configuration(yaml).catalogue.queues.map(\.concurrency) == [1, 1])
        #expect(problems("queues: {x-a: {x-b: 1}}").count == 1)
    }

    @Test("A command's files may lie beside the settings")
    func besideTheSettings() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("chard-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        try Data().write(to: folder.appendingPathComponent("render.py"))
        let yaml = "tasks: {a: {command: [python3, render.py]}, b: {command: [python3, gone.py]}, c: {command: [cat]}}"
        try Data(yaml.utf8).write(to: folder.appendingPathComponent("queues.yaml"))
        let settings = try WorkerConfiguration.load(environment: [:], directory: folder.path)
        let folders = settings.catalogue.tasks.map { task -> String? in
            guard case .command(_, _, let directory)? = task.external?.kind else { return nil }
            return directory
        }
        #expect(folders == [folder.path, nil, nil])
        #expect(settings.warnings.count == 1 && settings.warnings[0].contains("cannot find gone.py"))
    }

    @Test("A file that is empty, and one with another ending")
    func names() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("chard-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        try Data("queues: {a: {}}".utf8).write(to: folder.appendingPathComponent("queues.yml"))
        let settings = try WorkerConfiguration.load(environment: [:], directory: folder.path)
        #expect(settings.consumedQueues.map(\.name) == ["celery"])
        #expect(settings.warnings.first?.contains("queues.yml is ignored: rename it to queues.yaml") == true)
        try Data().write(to: folder.appendingPathComponent("queues.yaml"))
        #expect {
            try WorkerConfiguration.load(environment: [:], directory: folder.path)
        } throws: { "\($0)".hasSuffix("queues.yaml is empty; add your settings to it") }
    }
}
