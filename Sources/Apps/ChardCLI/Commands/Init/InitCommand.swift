import ArgumentParser
import CeleryWorker
import ChardPython
import ChardServices
import Foundation

/// `chard init`: writes a first queues.yaml, or one that matches an existing Celery app.
struct InitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a queues.yaml.",
        discussion: """
            Without --from, the file has only Celery's default queue. With --from, Chard imports the app from the \
            current directory, like `celery -A`, and copies its queues, routes, limits and beat schedule. URLs that \
            contain a password are not written to the file. Set them with CELERY_BROKER_URL and \
            CELERY_RESULT_BACKEND.

            EXAMPLES:
              chard init
              chard init --from shop --output -
            """
    )

    @Option(name: .long, help: "The Celery app, e.g. myapp.celery:app.")
    var from: String?

    @Option(name: .long, help: "The app's Python interpreter. Default: the active virtualenv, or python3.")
    var python: String?

    @Option(name: .long, help: "The file to write, or - for standard output.")
    var output = "queues.yaml"

    func run() async throws {
        if output != "-", FileManager.default.fileExists(atPath: output) {
            throw CeleryError.notRunning("\(output) already exists; choose another file with --output")
        }

        var app: (settings: CeleryMap, notes: [String])?
        if let from { app = try await PythonApp.export(from, python: python) }
        let accepted = try AcceptedSettings(app?.settings ?? Self.defaultSettings)
        let text = accepted.text
        let notes = (app?.notes ?? []) + accepted.notes
        for note in notes { StandardError.write("note: \(note)") }

        guard output != "-" else { return print(text, terminator: "") }
        do {
            try text.write(toFile: output, atomically: true, encoding: .utf8)
        } catch {
            throw CeleryError.notRunning("cannot write \(output): \((error as NSError).localizedDescription)")
        }
        print("wrote \(output); run `chard check` to test it, and `chard settings` to list all settings")
    }

    /// The settings for a file that is not created from an app.
    private static let defaultSettings: CeleryMap = [
        "broker": ["url": "amqp://guest:guest@localhost:5672//"],
        "result_backend": ["url": "redis://localhost:6379/0", "expires": "1d"],
        "queues": [
            "celery": [
                "concurrency": 8,
                "prefetch": 64,
                "delivery": "at_least_once",
                "max_deliveries": 5,
                "soft_time_limit": "none",
                "time_limit": "none",
                "dead_letter": true,
            ]
        ],
    ]
}
