import ArgumentParser
import CeleryWorker
import ChardServices
import ChardState
import Foundation

/// A subcommand of `chard session`, `agent`, `weights` or `metric`.
protocol StateSubcommand: AsyncParsableCommand {
    var settings: SettingsOptions { get }
    var output: JSONOption { get }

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

    func show(_ value: CeleryValue, or text: @autoclosure () -> String) {
        if output.json { value.printAsJSON() } else { print(text()) }
    }

    /// Runs a deletion with an entry in the audit log. Deleting nothing is not an error, so that scripts can repeat it.
    func delete(
        _ noun: String,
        _ id: String,
        as action: String,
        _ celery: Celery,
        _ work: () async throws -> Bool
    )
        async throws
    {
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
            } else {
                let change = event.kind.rawValue
                let version = event.version > 0 ? CeleryValue.int(event.version) : .null
                let words =
                    [Timestamp.fromNow(.zero).iso, change, event.id]
                    + (version.isNull ? [] : ["version \(event.version)"])
                show(
                    ["id": .string(event.id), "change": .string(change), "version": version],
                    or: words.joined(separator: "  ")
                )
            }
        }
    }
}

/// The subject of a command does not exist.
struct StateMissing: Error, CustomStringConvertible {
    let noun: String
    let id: String

    var description: String { "found no \(noun) \"\(id)\": it was never stored, was deleted or has expired" }
}

/// A time to live on the command line: a duration, or `never`.
struct TimeToLive: ExpressibleByArgument {
    /// Nil for `never`.
    let duration: Duration?

    init?(argument: String) {
        if argument == "never" {
            duration = nil
        } else if let seconds = Seconds(argument: argument), seconds.duration >= .milliseconds(1) {
            duration = seconds.duration
        } else {
            return nil
        }
    }

    var expiry: Expiry { duration.map { .after($0) } ?? .never }
    var text: String { duration?.settingText ?? "never" }
}

/// Reads the input of a command, and stops at the limit because a pipe may never end.
enum StateInput {
    /// - Parameter path: `-` for standard input.
    static func bytes(ofFile path: String, limit: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        do {
            let file = path == "-" ? .standardInput : try FileHandle(forReadingFrom: URL(fileURLWithPath: path))
            while bytes.count <= limit, let part = try file.read(upToCount: 1 << 20), !part.isEmpty { bytes += part }
        } catch {
            throw CeleryError.notRunning("cannot read \(path): \(error.localizedDescription)")
        }
        guard bytes.count <= limit else {
            throw CeleryError.notRunning("the input is larger than the limit of \(limit) bytes")
        }
        return bytes
    }

    /// - Parameter text: JSON, or `-` to read it from standard input.
    static func json(_ text: String) throws -> CeleryValue {
        let bytes = text == "-" ? try bytes(ofFile: text, limit: StateOptions().maxDocumentBytes) : Array(text.utf8)
        do { return try JSONParser.parse(bytes) } catch {
            throw ValidationError("the data must be JSON, with strings in double quotes: \(error)")
        }
    }
}
