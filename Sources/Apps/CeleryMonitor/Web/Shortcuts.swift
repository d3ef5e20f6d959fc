import ChardHistory
import ChardMonitorModel
import Foundation
import HTTPTypes
import Hummingbird
import ProcessEngine

/// Redirects: `/find?q=…` from the search box, and Flower's `/task/ID`.
struct Shortcuts: Sendable {
    /// Shorter texts are not searched as the start of a task's ID.
    private static let minTaskPrefixLength = 4
    /// A shorter text is more likely an argument of a task than the start of a process's key.
    private static let minProcessPrefixLength = 8
    /// Two matches suffice to show that a prefix is ambiguous.
    private static let maxMatches = 2

    let monitor: Monitor

    var endpoints: [Endpoint] {
        [
            Endpoint(method: .get, path: "/find", role: .viewer) { request, _ in
                let text = FormFields.decode(request.uri.query ?? "").last { $0.key == "q" }?.value ?? ""
                return redirect(to: try await destination(for: text.trimmingCharacters(in: .whitespacesAndNewlines)))
            },
            Endpoint(method: .get, path: "/task/:id", role: .viewer) { _, context in
                redirect(to: "/tasks/\(Format.path(context.parameters.strings["id"] ?? ""))")
            },
        ]
    }

    private func redirect(to path: String) -> Response {
        let location = monitor.settings.urlPrefix + path
        return Response(status: .seeOther, headers: [.location: location, .cacheControl: "no-store"])
    }

    /// The path of the only run with this ID or ID prefix, or else of a task search for the words.
    private func destination(for text: String) async throws -> String {
        guard !text.isEmpty else { return "/tasks" }

        // The task that starts a process has the ID of the process.
        let task = try await monitor.history.task(text)
        if let task, !task.standsForProcess { return "/tasks/\(Format.path(text))" }

        let processes = await findProcesses(matching: text)
        if let process = processes.first, process.displayID == text || Self.isWholeID(text.lowercased()) {
            return ProcessFormat.path(process)
        }
        if task == nil, try await monitor.history.hasWorkflow(text) { return "/workflows/\(Format.path(text))" }
        if task != nil || Self.isWholeID(text) { return "/tasks/\(Format.path(text))" }

        return try await destination(forPrefix: text, processes: processes)
    }

    /// The path for a text that is no whole ID, but may be the start of one.
    ///
    /// - Parameter processes: The processes whose key begins with the text.
    private func destination(forPrefix text: String, processes: [ProcessSummary]) async throws -> String {
        var tasks: [TaskRecord] = []
        if text.count >= Self.minTaskPrefixLength {
            tasks = try await monitor.history.tasks(TaskFilter(id: text), after: nil, limit: Self.maxMatches).tasks
        }

        if processes.count == 1, tasks.allSatisfy({ $0.id == processes[0].id }) {
            return ProcessFormat.path(processes[0])
        }
        switch tasks.count {
        case 0: return "/tasks?q=\(Format.query(text))"
        case 1: return "/tasks/\(Format.path(tasks[0].id))"
        default: return "/tasks?id=\(Format.query(text))"
        }
    }

    /// The process with this ID, or those whose key begins with it. The list is empty while the database is
    /// unavailable.
    private func findProcesses(matching text: String) async -> [ProcessSummary] {
        guard monitor.processes != nil else { return [] }
        let scope = FailFastScope(limit: monitor.settings.pageTimeout)
        let processes: [ProcessSummary]? = try? await FailFastScope.$current.withValue(scope) {
            try await monitor.withProcessEngine { engine in
                if let process = try await engine.summary(of: text) { return [process] }
                guard text.count >= Self.minProcessPrefixLength else { return [] }
                return try await engine.summaries(withPrefix: text.lowercased(), limit: Self.maxMatches)
            }
        }
        return processes ?? []
    }

    /// Whether the text has the form of Celery's IDs. Such a task has a page even without events.
    private static func isWholeID(_ text: String) -> Bool {
        text.wholeMatch(of: /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/) != nil
    }
}
