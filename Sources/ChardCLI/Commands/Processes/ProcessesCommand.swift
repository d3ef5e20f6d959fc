import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ProcessEngine

/// `chard process`: workflows with versions, undoing and decisions.
struct ProcessesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "process",
        abstract: "Publish, start and look after processes: workflows that are undone when they fail.",
        discussion: """
            They live in the PostgreSQL database that processes.url or CHARD_PROCESSES_URL names; workers that know it drive them.
            """,
        subcommands: [
            ProcessPublish.self, ProcessVersions.self, ProcessRetire.self, ProcessStartCommand.self, ProcessList.self,
            ProcessShow.self,
            ProcessApprovals.self, ProcessApprove.self, ProcessReject.self, ProcessSignalCommand.self,
            ProcessCancelCommand.self,
            ProcessRetry.self, ProcessSkip.self, ProcessResolve.self, ProcessLimit.self, ProcessClear.self,
        ]
    )
}

/// What all of its subcommands take. Their groups stand beside each other: in debug builds ArgumentParser checks a group within
/// a group over and over.
protocol ProcessSubcommand: AsyncParsableCommand {
    var settings: SettingsOptions { get }
    var output: JSONOption { get }
}

extension ProcessSubcommand {
    var options: ProcessOptions { ProcessOptions(settings: settings, output: output) }
}

struct ProcessOptions {
    let settings: SettingsOptions
    let output: JSONOption

    /// Runs `body` with an engine that is closed afterwards, when all that it has caused is sent.
    func withEngine<Value>(_ body: (ProcessEngine, Celery) async throws -> Value) async throws -> Value {
        let configuration = try settings.load().quiet
        guard let url = configuration.section(ProcessSettings.self).url else {
            throw ValidationError("no database is named; set processes.url or CHARD_PROCESSES_URL")
        }
        let celery = Celery(configuration: configuration.drivingProcesses)
        defer { celery.close() }
        let engine = ProcessEngine(celery, url)
        do {
            let value = try await body(engine, celery)
            await engine.close()
            return value
        } catch {
            await engine.close()
            guard let error = error as? PostgresError, error.isMissingTable else { throw error }
            throw ProcessRefusal("nothing was published in this database yet; chard process publish FOLDER does it")
        }
    }

    /// Carries out a command on one process, and says what it is then.
    func perform(_ command: ProcessCommand, on id: String, as action: String, details: String = "") async throws {
        let status = try await withEngine { engine, celery in
            try await celery.audited("process-\(action)", id, details: details, outcome: { $0.rawValue }) {
                try await engine.perform(command, on: id)
            }
        }
        if output.json {
            CeleryValue.map(["id": .string(id), "status": .string(status.rawValue)]).printAsJSON()
        } else {
            print(status.rawValue)
        }
    }

    /// Reads an argument that is JSON.
    static func value(_ text: String, _ name: String) throws -> CeleryValue {
        do { return try JSONParser.parse(Array(text.utf8)) } catch {
            throw ValidationError("\(name) must be JSON: \(error)")
        }
    }

    /// States, separated by commas.
    static func statuses(_ text: String?) throws -> Set<ProcessState.Status> {
        Set(
            try (text?.split(separator: ",") ?? []).map { word in
                if let status = ProcessState.Status(rawValue: String(word)) { return status }
                let known = ProcessState.Status.allCases.map(\.rawValue).joined(separator: ", ")
                throw ValidationError("there is no state \"\(word)\"; there are \(known)")
            }
        )
    }

    static func map(_ text: String, _ name: String) throws -> CeleryMap {
        guard case .map(let map) = try value(text, name) else {
            throw ValidationError("\(name) must be a JSON object, e.g. '{\"order_id\": 7}'")
        }
        return map
    }
}

/// Which process a command means.
struct ProcessArgument: ParsableArguments {
    @Argument(help: "The id of the process, as `chard process start` prints it.")
    var id: String

    func validate() throws {
        guard ProcessID.isUUID(id) else {
            throw ValidationError("\"\(id)\" is no id of a process; `chard process list` shows them")
        }
    }
}
