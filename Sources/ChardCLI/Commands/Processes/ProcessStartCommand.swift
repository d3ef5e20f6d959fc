import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process start`: starts a process.
struct ProcessStartCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "start",
        abstract: "Start a process; print its id, or with --wait what it returns.",
        discussion: "With --wait: exit status 1 when the process failed, 2 when it is not over in time."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The name of the process.")
    var name: String

    @Argument(help: "Its input, a JSON object.")
    var input = "{}"

    @Option(help: "The version, or a range such as ^2. Default: the latest release.")
    var version: String?

    @Option(help: "Whose process it is.")
    var project: String?

    @Option(help: "The id, a UUID: of several starts with one id only the first counts.")
    var id: String?

    @Option(name: .long, help: "Wait until it is over, so many seconds at most; 60 if none are given.")
    var wait: Seconds?

    func run() async throws {
        var start = ProcessStart(name, input: try ProcessOptions.map(input, "the input"), project: project)
        if let version {
            guard let range = VersionRange(version) else {
                throw ValidationError("\"\(version)\" is no version; write 2.1.0, ^2 or ~2.1")
            }
            start.version = range
        }
        if let id, !ProcessID.isUUID(id) { throw ValidationError("--id must be a UUID, not \"\(id)\"") }
        try await options.withEngine { engine, _ in
            let id = try await engine.start(start, id: id)
            guard let wait else {
                return options.output.json ? CeleryValue.map(["id": .string(id)]).printAsJSON() : print(id)
            }
            try await end(of: id, engine, within: wait.duration)
        }
    }

    private func end(of id: String, _ engine: ProcessEngine, within limit: Duration) async throws {
        let end = ContinuousClock.now + limit
        while let process = try await engine.summary(of: id) {
            if process.status.isOver {
                guard process.status == .completed else {
                    StandardError.write("error: process \(id) \(process.status.rawValue): \(process.reason ?? "")")
                    throw ExitCode.failure
                }
                let output = try await engine.process(id)?.state.output ?? .null
                return print(String(decoding: JSONWriter.bytes(output), as: UTF8.self))
            }
            guard ContinuousClock.now < end else {
                StandardError.write("error: process \(id) is not over in time; it is \(process.status.rawValue)")
                throw ExitCode(2)
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
