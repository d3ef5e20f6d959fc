import Testing

@testable import ChardConfig
@testable import ChardPython
@testable import ChardSettings

struct PythonCommandLineTests {
    private func line(_ text: String) -> PythonCommandLine? {
        PythonCommandLine(text.split(separator: " ").map(String.init))
    }

    @Test(arguments: ["-A proj worker -c 2", "worker -Aproj -c 2", "--app=proj worker -c 2", "worker -c 2 --app proj"])
    func theAppComesFirstHoweverItIsGiven(_ text: String) {
        #expect(line(text)?.arguments == ["-A", "proj", "worker", "-c", "2"])
    }

    @Test(arguments: ["worker -c 2", "init --from proj --python p", "worker -- -A proj", "worker -A"])
    func aLineWithoutAnAppIsLeftToTheParser(_ text: String) {
        #expect(line(text) == nil)
    }

    @Test func theInterpreterIsNotPassedOn() throws {
        let parsed = try #require(line("--python /p -A proj -c 2 -- worker.x=--python"))
        #expect(parsed.interpreter == "/p")
        #expect(parsed.asWorker == ["-A", "proj", "worker", "-c", "2", "--", "worker.x=--python"])
    }

    @Test func helpNeedsNoPython() {
        #expect(line("-A proj worker --help")?.asksForHelp == true)
        #expect(line("-A proj worker -- --help")?.asksForHelp == false)
    }
}
