/// Rejects at startup the rules that need Redis, if the worker has none or may not use it.
package struct StoreCheck: Sendable {
    /// An error names this many tasks.
    private static let maxNames = 5

    private let celery: Celery

    package init(_ celery: Celery) { self.celery = celery }

    /// Checks that the settings name a Redis, if a rule needs one.
    package func checkSettings() throws(CeleryError) {
        guard celery.store == nil, celery.stores == nil, let subject else { return }
        throw .notRunning("\(subject) need Redis; set result_backend.url in queues.yaml")
    }

    /// Checks that the broker's user may use a store in the broker. A worker without such rules continues without it.
    ///
    /// An outage is no error, and decides nothing.
    package func checkPermissions() async throws(CeleryError) {
        let missing = await celery.missingStorePermissions()
        guard !missing.isEmpty else { return }
        guard let subject else { return await celery.checkStore() }
        throw .notRunning(
            "\(subject) need Redis, but the broker's user may not run \(missing.joined(separator: ", ")); grant the "
                + "permissions in docs/security/permissions.md, or set result_backend.url in queues.yaml"
        )
    }

    /// What needs Redis, as the subject of an error message. Nil if nothing does.
    private var subject: String? {
        if celery.configuration.signing?.mode == .strict { return "the replay checks of signing.mode strict" }
        let tasks = celery.registry.all.map { (name: $0.name, rules: rulesThatNeedStore(of: $0)) }
        let names = tasks.filter { !$0.rules.isEmpty }.map(\.name).sorted()
        guard !names.isEmpty else { return nil }
        let rules = Set(tasks.flatMap(\.rules)).sorted().joined(separator: ", ")
        let others = names.count > Self.maxNames ? " and \(names.count - Self.maxNames) more" : ""
        return "the rules (\(rules)) of " + names.prefix(Self.maxNames).joined(separator: ", ") + others
    }

    /// The names of those rules, in any consumed queue.
    private func rulesThatNeedStore(of task: RegisteredTask) -> [String] {
        let settings = celery.configuration.catalogue.settings(forTask: task.name)
        return celery.configuration.allConsumedQueues.flatMap { queue in
            let rules = TaskRules(queue: queue, task: task, settings: settings)
            let isSet: [String: Bool] = [
                "concurrency": rules.flow?.concurrency != nil,
                "unique": rules.flow?.unique != nil,
                "debounce": rules.flow?.debounce != nil,
                "throttle": rules.flow?.throttle != nil,
                "fair": rules.flow?.fair != nil,
                // A Swift type cannot know its worker's servers, so its own `leased` applies only with a Redis.
                "leased": rules.isLeased && (rules.isPython || settings?.leased == true),
                "rate_limit_scope": rules.rateLimit != nil && rules.rateLimitScope == .cluster,
            ]
            return isSet.filter(\.value).map(\.key)
        }
    }
}
