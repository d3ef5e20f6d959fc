import ArgumentParser
import CeleryWorker
import ChardServices
import ChardState
import Foundation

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

/// A time to live on the command line: a duration, or `never`.
struct TimeToLive: ExpressibleByArgument {
    /// The time to live, or nil for `never`.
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

/// Reads a command's input. It stops at a size limit, because a pipe may never end.
enum StateInput {
    private static let chunkSize = 1 << 20

    /// Reads a file, or standard input if the path is `-`.
    static func bytes(ofFile path: String, limit: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        do {
            let file = path == "-" ? .standardInput : try FileHandle(forReadingFrom: URL(fileURLWithPath: path))
            while bytes.count <= limit, let chunk = try file.read(upToCount: chunkSize), !chunk.isEmpty {
                bytes += chunk
            }
        } catch {
            throw CeleryError.notRunning("cannot read \(path): \(error.localizedDescription)")
        }
        guard bytes.count <= limit else {
            throw CeleryError.notRunning("the input is larger than the limit of \(limit) bytes")
        }
        return bytes
    }

    /// Parses a JSON argument, or standard input if the argument is `-`.
    static func json(_ text: String) throws -> CeleryValue {
        let bytes = text == "-" ? try bytes(ofFile: text, limit: StateOptions().maxDocumentBytes) : Array(text.utf8)
        do {
            return try JSONParser.parse(bytes)
        } catch {
            throw ValidationError("the data must be JSON, with strings in double quotes: \(error)")
        }
    }
}
