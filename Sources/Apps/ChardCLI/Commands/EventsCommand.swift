import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import Foundation

/// `chard events`: shows what workers and senders tell, a line for each event.
struct EventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Show worker and task events as they happen.",
        discussion: """
            Workers send task events if they were started with -E, or after `chard control enable_events`. Press \
            Ctrl-C to stop.

            EXAMPLES:
              chard -A shop events
              chard -A shop events --json
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Flag(name: [.customShort("d"), .long], help: .hidden)
    var dump = false

    @Flag(name: [.customShort("j"), .long], help: "Print each event as JSON.")
    var json = false

    func run() async throws {
        var configuration = try settings.load()
        configuration.worker.logLevel = .error
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        if !json { print("-> evdump: starting capture...") }
        var lines = EventLine()
        let redaction = configuration.redaction
        let secrets = TaskSecrets()
        for await received in celery.events() {
            var event = received
            if redaction.isEnabled {
                event = secrets.removed(from: [event], by: redaction, maxText: 1 << 30)[0]
                event = redaction.map(secrets.withholding(event))
            }
            if json {
                CeleryValue.map(event).printAsJSON()
            } else if let line = lines.text(event) {
                print(line)
            }
        }
    }
}
