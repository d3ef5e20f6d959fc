import ArgumentParser
import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Foundation
public import ServiceLifecycle

extension Celery {
    /// Runs a worker as the command line says, with the options of `chard worker`, and ends the process.
    ///
    /// Meant as the last line of a worker's `main`: register tasks, call it.
    ///
    /// - Parameters:
    ///   - companion: Makes what answers health checks and registers with Consul: module Cluster's
    ///     `ClusterMember.companion`.
    ///   - register: Registers the tasks.
    public static func runWorker(
        companion: @Sendable (Celery) throws -> (any ProcessCompanion)? = { _ in nil },
        _ register: @Sendable (Celery) throws -> Void
    ) async -> Never {
        await runWorker(companion: companion) { celery, _ in try register(celery) }
    }

    /// Runs a worker after an asynchronous setup, and ends the process.
    ///
    /// A `logger` gets all of Chard's log lines. By default, they go to standard error in Celery's format.
    public static func runWorker(
        companion: @Sendable (Celery) throws -> (any ProcessCompanion)? = { _ in nil },
        logger: Logger? = nil,
        _ setUp: @Sendable (Celery) async throws -> Void
    ) async -> Never {
        await runWorker(companion: companion, logger: logger) { celery, _ in try await setUp(celery) }
    }

    /// Runs a worker with the services that the setup appends, and ends the process.
    ///
    /// The services start before the first task, and stop after the last. If one ends earlier, the worker shuts down
    /// gracefully and exits with status 1. A child of `pool: .processes` runs the setup, but none of the services.
    public static func runWorker(
        companion: @Sendable (Celery) throws -> (any ProcessCompanion)? = { _ in nil },
        logger: Logger? = nil,
        _ setUp: @Sendable (_ celery: Celery, _ services: inout [any Service]) async throws -> Void
    ) async -> Never {
        await runProgram { command in
            let celery = Celery.forWorker(try WorkerConfiguration.load(overrides: command.overrides), logger: logger)
            var services: [any Service] = []
            try await setUp(celery, &services)
            try await command.run(celery, companion: try companion(celery), services: services)
        }
    }

    /// Reads the command line of a worker program, runs `body` and ends the process.
    package static func runProgram(_ body: (WorkerCommand) async throws -> Void) async -> Never {
        OwnProcess.actAsInitIfFirst()
        StandardOutput.flushEachLine()
        do {
            // The word is optional, so that the program can replace `chard` in a service's command.
            var words = Array(CommandLine.arguments.dropFirst())
            let place = ["-A", "--app"].contains(words.first) ? 2 : 0
            if words.dropFirst(place).first == "worker" { words.remove(at: place) }
            let arguments = try PythonApp.resolve(words, isWorkerProgram: true)
            if arguments == ["--version"] { throw CleanExit.message(ChardVersion.current) }
            try await body(try await WorkerCommand.asyncParse(arguments))
            exit(0)
        } catch {
            WorkerCommand.end(with: error)
        }
    }

    /// Drops all messages that wait in a queue; returns how many there were.
    package func purge(_ queue: String) async throws -> Int {
        try await publisher.purge(queue) ?? 0
    }
}

extension ParsableCommand {
    /// Ends the process as ArgumentParser does for help, and with a line `error: …` for every error; status 64 is for what the
    /// command line says wrongly.
    public static func end(with error: any Error) -> Never {
        let code = Self.exitCode(for: error)
        if error is ExitCode || code.isSuccess { Self.exit(withError: error) }
        var text = "error: \(error)"
        var status = code.rawValue
        if code == .validationFailure {
            let message = Self.fullMessage(for: error)
            text = message.hasPrefix("Error: ") ? "error: \(message.dropFirst(7))" : message
        } else if let error = error as? ConfigurationError, error.problems.allSatisfy({ $0.source.hasPrefix("--") }) {
            status = ExitCode.validationFailure.rawValue
        } else if error is PythonUsageError {
            status = ExitCode.validationFailure.rawValue
        } else if let error = error as? PythonExit {
            status = error.status
        }
        StandardError.write(masking(CommandLine.arguments, in: text))
        Foundation.exit(status)
    }

    /// Masks the passwords of the URLs among the arguments, because usage errors repeat arguments.
    static func masking(_ arguments: [String], in text: String) -> String {
        arguments.sorted { $0.count > $1.count }.reduce(text) { text, argument in
            guard let mark = argument.utf8.firstRange(of: "://".utf8) else { return text }
            let url = String(decoding: argument.utf8[mark.lowerBound...], as: UTF8.self)
            guard url.contains(ascii: "@") || url.utf8.contains("password=".utf8) else { return text }
            return text.replacingBytes(of: url, with: ConnectionURLError(url: url, reason: "").url)
        }
    }
}
