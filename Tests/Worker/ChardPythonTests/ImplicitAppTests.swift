import Testing

@testable import ChardPython

struct ImplicitAppTests {
    /// The completed line and the notes. Python has the modules `shop`, `other` and `celeryconfig`.
    private func run(
        _ text: String,
        _ variables: [String: String],
        files: Set<String> = [],
        hasPython: Bool = true
    ) throws -> (line: String, notes: [String]) {
        var notes: [String] = []
        var app = ImplicitApp(arguments: text.split(separator: " ").map(String.init), variables: variables)
        app.exists = files.contains
        app.note = { notes.append($0) }
        app.search = { search, _, _ in
            !hasPython ? .noPython : ["shop", "other", "celeryconfig"].contains(search.name) ? .found : .missing
        }
        let line = try app.completed().joined(separator: " ")
        return (line, notes)
    }

    @Test func celerysPrecedenceHolds() throws {
        #expect(try run("worker", ["CELERY_APP": "shop"]).line == "-A shop worker")
        #expect(try run("status", ["CELERY_APP": "shop", "APP": "other"]).line == "-A other status")
        #expect(try run("worker -A mine", ["CELERY_APP": "shop"]).line == "worker -A mine")
        #expect(try run("beat", ["CELERY_APP": "shop", "CELERY_WORKDIR": "/w"]).line == "-A shop --workdir /w beat")
        #expect(try run("worker", ["CELERY_APP": ""]).line == "worker")
    }

    @Test func aModuleOfSettingsMeansTheDefaultApp() throws {
        let expected = "-A celery:current_app worker"
        #expect(try run("worker", ["CELERY_CONFIG_MODULE": "other"]).line == expected)
        #expect(try run("worker", [:], files: ["./celeryconfig.py"]).line == expected)
        #expect(try run("worker", [:], files: ["./celeryconfig.py", "./queues.yaml"]).line == "worker")
        #expect(try run("--config other worker", [:]).line == "-A celery:current_app --config other worker")
        #expect(try run("worker --config other", [:]).line == "worker --config other")
    }

    @Test(arguments: ["probe", "init", "worker --help", "--version", "--generate-completion-script bash", ""])
    func someCommandsNeedNoApp(_ text: String) throws {
        #expect(try run(text, ["CELERY_APP": "shop"]).line == text)
    }

    @Test func aVariableOfAnotherProgramIsSkipped() throws {
        #expect(try run("worker", ["APP": "billing"]) == ("worker", []))
        #expect(try run("worker", ["APP": "shop"], files: ["./queues.yaml"]) == ("worker", []))
        #expect(try run("worker", ["APP": "billing", "CELERY_APP": "shop"]).line == "-A shop worker")
    }

    @Test func aWorkerDoesNotStartWithoutItsApp() {
        #expect(throws: (any Error).self) { try run("worker", ["CELERY_APP": "absent"]) }
        #expect(throws: (any Error).self) { try run("purge -f", ["CELERY_APP": "absent"]) }
        #expect(throws: (any Error).self) {
            try run("worker", ["CELERY_APP": "absent", "CHARD_PYTHON": "/p"], files: ["./queues.yaml"])
        }
    }

    @Test func aServiceWithoutTheAppMayShareItsVariables() throws {
        let shared = ["CELERY_APP": "absent", "CELERY_WORKER_QUEUES": "a", "CELERY_WORKER_REVOKES_MAX": "5"]
        let (line, notes) = try run("worker", shared, hasPython: false)
        #expect(line == "worker" && notes.count == 2)
        #expect(notes.first?.contains("CELERY_APP") == true && notes.last?.hasSuffix(": CELERY_WORKER_QUEUES") == true)
        #expect(try run("worker --config q.yaml", shared).line == "worker --config q.yaml")
        #expect(try run("monitor", shared).line == "monitor")
    }

    @Test func celeryGetsTheWordsAfterItsCommandUnchanged() {
        let line = GlobalOptions(["--python", "/p", "-A", "shop", "-q", "shell", "--python"])
        #expect(line.command == "shell" && line.interpreter == "/p" && line.namesApp)
        #expect(line.forCelery == ["-A", "shop", "-q", "shell", "--python"])
    }
}
