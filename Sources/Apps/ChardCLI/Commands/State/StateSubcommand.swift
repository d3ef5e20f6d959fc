import ArgumentParser
import CeleryWorker
import ChardServices
import ChardState

/// A subcommand of `chard session`, `agent`, `weights` or `metric`.
protocol StateSubcommand: AsyncParsableCommand {
    var settings: SettingsOptions { get }
    var output: JSONOption { get }

    /// Does the command's work. The client is opened before it, and closed afterwards.
    func run(_ celery: Celery) async throws
}

extension StateSubcommand {
    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        do {
            try await run(celery)
        } catch {
            await celery.closeState()
            throw error
        }
        await celery.closeState()
    }

    /// Prints the value with `--json`, and the text otherwise.
    func show(_ value: CeleryValue, or text: @autoclosure () -> String) {
        if output.json {
            value.printAsJSON()
        } else {
            print(text())
        }
    }

    /// Runs a deletion with an entry in the audit log. Deleting nothing is not an error, so that scripts can repeat it.
    ///
    /// - Parameter work: Deletes the data, and returns whether it existed.
    func delete(
        _ noun: String,
        id: String,
        action: String,
        celery: Celery,
        _ work: () async throws -> Bool
    ) async throws {
        let existed = try await celery.audited(action, id, outcome: { $0 ? "deleted" : "did not exist" }, work)
        show(
            ["id": .string(id), "deleted": .bool(existed)],
            or: existed ? "Deleted \(noun) \(id)." : "Nothing to delete."
        )
    }

    /// Prints one line per change until the command is interrupted.
    func follow(_ events: StateEvents) async {
        StandardError.write("Watching for changes. Press Ctrl-C to stop.")
        for await event in events {
            if event.kind == .gap {
                show(["change": "gap"], or: "Reconnected to Redis. Changes may be missing.")
                continue
            }

            let change = event.kind.rawValue
            var version = CeleryValue.null
            var columns = [Timestamp.fromNow(.zero).iso, change, event.id]
            if event.version > 0 {
                version = .int(event.version)
                columns.append("version \(event.version)")
            }
            show(
                ["id": .string(event.id), "change": .string(change), "version": version],
                or: columns.joined(separator: "  ")
            )
        }
    }
}

/// The subject of a command does not exist.
struct StateMissing: Error, CustomStringConvertible {
    let noun: String
    let id: String

    var description: String { "found no \(noun) \"\(id)\": it was never stored, was deleted or has expired" }
}
