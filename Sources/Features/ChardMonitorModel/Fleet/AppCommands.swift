/// How to call `chard` and `celery` for the monitored app. Without `-A`, a worker would not know the app's tasks, and
/// other commands would use another broker.
package struct AppCommands: Sendable {
    private static let subcommands: Set<Substring> = [
        "autoscale", "beat", "gateway", "once", "process", "relay", "result", "resume", "topology", "worker",
    ]

    /// The value for `-A`. It is `APP` if the app's name is unknown, and nil if nothing suggests a Python app.
    private let app: String?

    /// - Parameter app: The monitor's own `-A`.
    package init(app: String? = nil, workers: [WorkerStatus] = []) {
        let online = workers.filter(\.isAlive)
        let relevant = online.isEmpty ? workers : online
        let apps = app.map { [$0] } ?? Set(relevant.compactMap(\.app))
        if apps.count == 1, let name = apps.first, Self.isSafeAppName(name) {
            self.app = name
        } else if !apps.isEmpty || relevant.contains(where: \.isCelery) {
            self.app = "APP"
        } else {
            self.app = nil
        }
    }

    /// An app's name can come from an event, and a person will paste it into a shell.
    private static func isSafeAppName(_ name: String) -> Bool {
        guard let first = name.first, first.isLetter || first == "_" else { return false }
        return name.allSatisfy { $0.isLetter || $0.isNumber || "_.:".contains($0) }
    }

    package var chard: String { app.map { "chard -A \($0)" } ?? "chard" }
    package var celery: String { "celery -A \(app ?? "APP")" }

    /// Adds `-A` to each `chard` command in a piece of advice.
    package func completing(_ advice: String) -> String {
        guard let app, advice.contains("chard ") else { return advice }
        let words = advice.split(separator: " ", omittingEmptySubsequences: false)
        return zip(words, words.dropFirst() + [""]).map { word, next in
            word == "chard" && Self.subcommands.contains(next.prefix(while: \.isLetter)) ? "chard -A \(app)" : word
        }.joined(separator: " ")
    }
}

extension WorkerStatus {
    /// Whether the worker is Celery's own. It is false while the worker's software is unknown.
    package var isCelery: Bool { software?.hasPrefix("py-celery") == true }
}
