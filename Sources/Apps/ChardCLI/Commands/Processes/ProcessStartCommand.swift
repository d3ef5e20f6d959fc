import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardServices
import ProcessEngine

/// `chard process start`: starts a process, and optionally waits for its output.
struct ProcessStartCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "start",
        abstract: "Start a process and print its ID, or with --wait its output.",
        discussion: "With --wait, the exit status is 1 if the process failed and 2 if it did not end in time."
    )

    private static let pollInterval = Duration.milliseconds(50)
    /// The exit status if the process has not ended within `--wait`.
    private static let timedOut = ExitCode(2)

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The name of the process.")
    var name: String

    @Argument(help: "The input, as a JSON object.")
    var input = "{}"

    @Option(help: "The version, or a range such as ^2. Default: the latest release.")
    var version: String?

    @Option(help: "The project that the process belongs to.")
    var project: String?

    @Option(help: "Your own ID, for example order-7. Repeating a start with the same ID and input has no effect.")
    var id: String?

    @Option(help: "Send this signal to the process, and start it only if it does not exist. Requires --id.")
    var signal: String?

    @Option(help: "The signal's value, as JSON.")
    var signalValue: String?

    @Option(name: .customLong("signal-id"), help: "Deduplicate the signal by this ID.")
    var signalID: String?

    @Option(name: .long, help: "Wait up to this many seconds for the output (60 if no number is given).")
    var wait: Seconds?

    func validate() throws {
        for id in [id, signalID].compactMap(\.self) { try ProcessOptions.check(id: id) }
        if signal != nil, id == nil { throw ValidationError("--signal requires --id, to find an existing process") }
        if signal == nil, signalValue != nil || signalID != nil {
            throw ValidationError("--signal-value and --signal-id require --signal")
        }
    }

    func run() async throws {
        let start = try makeRequest()
        try await options.withEngine { engine, celery in
            let details = [name, signal.map { "signal \($0)" }].compactMap(\.self).joined(separator: ", ")
            let requestedID = id ?? TaskID.make()
            let id = try await celery.audited("process-start", requestedID, details: details) {
                try await engine.start(start, id: requestedID)
            }

            // The first transition ran in this command, so no worker logs its outcome.
            if let process = try? await engine.summary(of: id), process.status == .stuck {
                StandardError.write("warning: process \(id) is stuck and needs an operator: \(process.reason ?? "")")
            }

            if let wait {
                try await waitForOutput(of: id, in: engine, timeout: wait.duration)
            } else if output.json {
                CeleryValue.map(["id": .string(id)]).printAsJSON()
            } else {
                print(id)
                // The message does not say "started", because the ID may have existed, or a quota may delay the start.
                Confirmation.show("The process \(name) is stored. To follow it, run `chard process show \(id)`.")
            }
        }
    }

    /// Parses the arguments that describe the process to start.
    private func makeRequest() throws -> ProcessStart {
        var start = ProcessStart(name, input: try ProcessOptions.map(input, describedAs: "the input"), project: project)
        if let version {
            guard let range = VersionRange(version) else {
                throw ValidationError("\"\(version)\" is not a version or a range; use 2.1.0, ^2 or ~2.1")
            }
            start.version = range
        }
        if let signal {
            start.signal = (
                signal, try ProcessOptions.value(signalValue ?? "null", describedAs: "--signal-value"), signalID
            )
        }
        return start
    }

    /// Waits for a process to end, and prints its output. It throws an exit code if the process has failed or is late.
    private func waitForOutput(of id: String, in engine: ProcessEngine, timeout: Duration) async throws {
        let deadline = ContinuousClock.now + timeout
        while let process = try await engine.summary(of: id) {
            if process.status.isOver { return try await printOutput(ofEnded: process, id: id, in: engine) }

            guard ContinuousClock.now < deadline else {
                StandardError.write("error: process \(id) did not end in time; it is \(process.status.rawValue)")
                throw Self.timedOut
            }
            try await Task.sleep(for: Self.pollInterval)
        }
        throw ProcessMissing(id: id)
    }

    /// Prints the output of a process, or throws an exit code if it has ended without one.
    private func printOutput(ofEnded process: ProcessSummary, id: String, in engine: ProcessEngine) async throws {
        let state = try await engine.process(id)?.state
        let lacksOutput = state?.completedWithoutOutput ?? false
        guard process.status == .completed, !lacksOutput else {
            StandardError.write("error: process \(id) \(process.status.rawValue): \(process.reason ?? "")")
            throw ExitCode.failure
        }
        print(ProcessText.json(state?.output ?? .null))
    }
}
