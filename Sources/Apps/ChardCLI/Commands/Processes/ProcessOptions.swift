import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ProcessEngine

/// What the subcommands of `chard process` share: opening the engine, printing a status, and parsing arguments.
struct ProcessOptions {
    let settings: SettingsOptions
    let output: JSONOption

    /// Runs `body` with an engine, then sends the engine's pending messages and closes it.
    func withEngine<Value>(_ body: (ProcessEngine, Celery) async throws -> Value) async throws -> Value {
        let configuration = try settings.load().quiet
        guard let url = configuration.section(ProcessSettings.self).url else {
            throw ValidationError("the process database is not configured; set processes.url or CHARD_PROCESSES_URL")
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
            throw ProcessRefusal("this database has no process definitions yet; run `chard process publish FOLDER`")
        }
    }

    /// Applies a command to one process and prints its new status.
    func perform(_ command: ProcessCommand, on id: String, as action: String, details: String = "") async throws {
        let status = try await withEngine { engine, celery in
            try await celery.audited("process-\(action)", id, details: details, outcome: { $0.rawValue }) {
                try await engine.perform(command, on: id)
            }
        }
        show(status, of: id, after: action)
    }

    /// Prints a process's status after an action.
    func show(_ status: ProcessState.Status, of id: String, after action: String) {
        if output.json {
            CeleryValue.map(["id": .string(id), "status": .string(status.rawValue)]).printAsJSON()
        } else {
            print(status.rawValue)
            Confirmation.show("Applied `\(action)` to the process \(id). Its status is now \(status.rawValue).")
        }
    }

    /// Parses a JSON argument. `name` describes the argument in an error.
    static func value(_ text: String, describedAs name: String) throws -> CeleryValue {
        do {
            return try JSONParser.parse(Array(text.utf8))
        } catch {
            throw ValidationError("\(name) must be JSON, with strings in double quotes: \(error)")
        }
    }

    /// Parses an argument that must be a JSON object.
    static func map(_ text: String, describedAs name: String) throws -> CeleryMap {
        guard case .map(let map) = try value(text, describedAs: name) else {
            throw ValidationError("\(name) must be a JSON object, for example '{\"order_id\": 7}'")
        }
        return map
    }

    /// Parses a comma-separated list of statuses.
    static func statuses(_ text: String?) throws -> Set<ProcessState.Status> {
        guard let text else { return [] }

        var statuses: Set<ProcessState.Status> = []
        for word in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let status = ProcessState.Status(rawValue: String(word)) else {
                let choices = ProcessState.Status.allCases.map(\.rawValue).joined(separator: ", ")
                throw ValidationError("unknown status \"\(word)\"; use \(choices)")
            }
            statuses.insert(status)
        }
        return statuses
    }

    static func version(_ text: String) throws -> SemanticVersion {
        guard let version = SemanticVersion(text) else {
            throw ValidationError("\"\(text)\" is not a version; use three numbers, for example 2.1.0")
        }
        return version
    }

    static func check(id: String) throws {
        guard (1...255).contains(id.utf8.count) else {
            throw ValidationError("an ID must have 1 to 255 bytes, not \(id.utf8.count)")
        }
    }
}
