import CeleryWorker
import ChardWeb

/// What a client may do. Everything that its settings do not name is denied.
struct ClientPolicy: Sendable {
    /// The tenants that a client may act for.
    enum Tenant: Sendable, Hashable {
        case nobody
        case anyone
        /// One tenant, whose ID is an integer or a string.
        case only(CeleryValue)
    }

    static let tenantKey = "tenant_id"
    static let sessionKey = "session_id"
    private static let agentKey = "agent_id"

    private static let builtInTenantTasks = Set(
        ["ingest", "query", "index", "search", "delete_tenant"].map { "data.processing.\($0)" }
    )
    /// For each built-in task that uses a session, the number of positional arguments that come before the session's
    /// ID.
    private static let maxPositional = ["ai.inference.chat": 8]
    /// The lengths in bytes of the spellings of these keys, from `agentID` to `session_id`.
    private static let spellingLengths = 7...10
    /// How much of a name that the client has sent is repeated in an error.
    private static let maxShownCharacters = 200

    private let client: String
    private let tasks: [GlobPattern]
    private let queues: [GlobPattern]
    private let headers: Set<String>
    /// The patterns of `gateway.tenant_tasks`.
    private let tenantTasks: [GlobPattern]
    let processes: [GlobPattern]
    let sessions: [GlobPattern]
    let tenant: Tenant

    init(client: String, reading reader: SettingsReader, tenantTasks: [GlobPattern]) {
        let keys = ConfigKeys.Clients.self
        self.client = client
        self.tenantTasks = tenantTasks
        tasks = reader.routes(keys.tasks)
        processes = reader.routes(keys.processes)
        sessions = reader.routes(keys.sessions)
        queues = reader.routes(keys.queues)
        headers = Self.exactNames(keys.headers, reading: reader)
        tenant = reader.text(keys.tenant).map { Self.tenant($0.text) } ?? .nobody
        rejectReservedNames(reader)
    }

    private func rejectReservedNames(_ reader: SettingsReader) {
        let keys = ConfigKeys.Clients.self
        for pattern in tasks where ReservedNames.needsExactName(task: pattern.text) {
            if ReservedNames.isForbidden(task: pattern.text) {
                reader.problem("\(pattern) could run any task or durable process; remove it", keys.tasks)
            } else if !pattern.isExact {
                reader.problem("\(pattern) matches nothing; list Chard's own tasks by their exact names", keys.tasks)
            }
        }
        for name in headers.sorted() where ReservedNames.isReserved(header: name) {
            reader.problem("\(name) is reserved by Celery, Chard or RabbitMQ; use another name", keys.headers)
        }
    }

    private static func exactNames(_ key: ConfigKey, reading reader: SettingsReader) -> Set<String> {
        let values = reader.values(key) ?? []
        for value in values where value.text.contains("*") {
            reader.problem("\(value.quoted) is a pattern; list exact names", key, at: value)
        }
        return Set(values.map(\.text))
    }

    private static func tenant(_ text: String) -> Tenant {
        if text == "*" { return .anyone }
        guard let number = Int(text), String(number) == text else { return .only(.string(text)) }
        return .only(.int(number))
    }

    func allows(task: String) -> Bool {
        if ReservedNames.needsExactName(task: task) { return tasks.contains { $0.text == task } }
        return tasks.contains { $0.matches(task) }
    }

    /// Whether the client acts for exactly one tenant.
    var isBoundToTenant: Bool { tenant != .nobody && tenant != .anyone }

    var allowsEveryTask: Bool { tasks.contains { $0.text == "*" } }

    private func allows(queue: String) -> Bool {
        if ReservedNames.needsExactName(queue: queue) { return queues.contains { $0.text == queue } }
        return queues.contains { $0.matches(queue) }
    }

    func allows(process: String) -> Bool { processes.contains { $0.matches(process) } }

    func allows(session: String) -> Bool { sessions.contains { $0.matches(session) } }

    func authorize(process: String) throws(Problem) {
        guard allows(process: process) else {
            throw denial(to: "start the process", named: process, setting: ConfigKeys.Clients.processes)
        }
    }

    func authorize(session: String) throws(Problem) {
        guard allows(session: session) else {
            throw denial(to: "use the session", named: session, setting: ConfigKeys.Clients.sessions)
        }
    }

    /// Checks the tenant, the session and the agent that a durable process's input or a signal's payload names.
    func authorize(input: inout CeleryValue) throws(Problem) {
        guard case .map(var members) = input else { return }
        try authorize(arguments: &members)
        try authorizeAgent(in: members)
        input = .map(members)
    }

    /// Checks a task as the client has sent it, and adds the tenant that it acts for.
    ///
    /// - Parameters:
    ///   - named: The tenant that the request names beside the arguments.
    ///   - parameters: The task's parameters that may take a tenant, as far as the gateway knows them.
    func authorize(
        _ call: inout TaskCall,
        tenant named: CeleryValue? = nil,
        parameters: [String] = []
    ) throws(Problem) {
        let keys = ConfigKeys.Clients.self
        guard allows(task: call.name) else { throw denial(to: "send the task", named: call.name, setting: keys.tasks) }
        if let queue = call.options.queue, !allows(queue: queue) {
            throw denial(to: "choose the queue", named: queue, setting: keys.queues)
        }
        if let name = call.options.headers.keys.first(where: { !headers.contains($0) }) {
            throw denial(to: "set the header", named: name, setting: keys.headers)
        }
        // Any positional argument could be a tenant or a session.
        if isBoundToTenant, !call.args.isEmpty {
            throw Problem(.forbidden, "\(client) is bound to a tenant, so it may not send args; use kwargs")
        }
        if let maxArguments = Self.maxPositional[call.name], call.args.count > maxArguments {
            throw Problem(
                .forbidden,
                "\(call.name) takes at most \(maxArguments) positional arguments here; use kwargs"
            )
        }
        try authorize(arguments: &call.kwargs)
        // The agent of a built-in tenant task only selects among the tenant's own rows.
        if !Self.builtInTenantTasks.contains(call.name) { try authorizeAgent(in: call.kwargs) }
        try authorizeAgent(in: call.options.headers)
        try addTenant(to: &call, named: named, parameters: parameters)
    }

    /// An agent's ID names the same state for all tenants, as a session's does, so the same patterns separate them.
    private func authorizeAgent(in arguments: CeleryMap) throws(Problem) {
        guard isBoundToTenant else { return }
        for (name, value) in arguments where Self.isSpelling(name, of: Self.agentKey) && !value.isNull {
            let id = try Self.id(value, named: name)
            guard allows(session: id) else {
                throw denial(to: "use the agent", named: id, setting: ConfigKeys.Clients.sessions)
            }
        }
    }

    private static func id(_ value: CeleryValue, named name: String) throws(Problem) -> String {
        guard let id = AgentID.text(value) else {
            throw Problem(.invalid, "\(name) must be a string that is not empty, or an integer")
        }
        return id
    }

    /// Checks the tenant and the session among keyword arguments. It also checks spellings such as `tenantID`, which is
    /// the default for a property of a Swift task.
    private func authorize(arguments: inout CeleryMap) throws(Problem) {
        for (name, value) in arguments {
            if Self.isSpelling(name, of: Self.tenantKey) {
                arguments[name] = try authorized(tenant: value)
            } else if Self.isSpelling(name, of: Self.sessionKey), !value.isNull {
                try authorize(session: Self.id(value, named: name))
            }
        }
    }

    /// Returns the tenant to use if the client may act for the given one. Null is denied too, because a task may take
    /// it to mean all tenants.
    private func authorized(tenant value: CeleryValue) throws(Problem) -> CeleryValue {
        let text = AgentID.text(value)
        switch tenant {
        case .anyone: return value
        case .only(let own) where text == AgentID.text(own): return own
        case .only, .nobody:
            throw denial(
                to: "act for the tenant",
                named: text ?? value.pythonTypeName,
                setting: ConfigKeys.Clients.tenant
            )
        }
    }

    /// The tenant that a task acts for. Nil if neither the client's settings nor the request name one.
    private func actingTenant(of call: TaskCall, named: CeleryValue?) throws(Problem) -> CeleryValue? {
        var tenants: [CeleryValue] = []
        if case .only(let own) = tenant { tenants.append(own) }
        for (name, value) in call.kwargs where Self.isSpelling(name, of: Self.tenantKey) { tenants.append(value) }
        if let named { tenants.append(try authorized(tenant: named)) }

        guard let first = tenants.first else { return nil }
        guard tenants.allSatisfy({ AgentID.text($0) == AgentID.text(first) }) else {
            throw Problem(.invalid, "the request names different tenants in tenant or tenant_id; send only one")
        }
        return AgentID.text(first) == nil ? nil : first
    }

    /// Whether an argument's name is a spelling of a key such as `tenant_id`. Comparing the length first is cheaper
    /// than normalizing every name.
    private static func isSpelling(_ name: String, of key: String) -> Bool {
        spellingLengths.contains(name.utf8.count) && NamePattern.normal(name.utf8).elementsEqual(key.utf8)
    }

    /// Puts the tenant into the task's headers, and for a tenant task also into its keyword arguments.
    private func addTenant(to call: inout TaskCall, named: CeleryValue?, parameters: [String]) throws(Problem) {
        let tenantID = try actingTenant(of: call, named: named)
        if let tenantID, let text = AgentID.text(tenantID) {
            // An AMQP header cannot hold a UUID.
            call.options.headers[Self.tenantKey] = tenantID.intValue == nil ? .string(text) : tenantID
        }

        // The parameter's default could stand for another tenant, or for all.
        if case .only(let own) = tenant {
            for name in parameters where Self.isSpelling(name, of: Self.tenantKey) { call.kwargs[name] = own }
        }

        let isTenantTask = Self.builtInTenantTasks.contains(call.name) || tenantTasks.contains { $0.matches(call.name) }
        guard isTenantTask else { return }
        guard tenant != .nobody else {
            throw denial(to: "send the tenant task", named: call.name, setting: ConfigKeys.Clients.tenant)
        }
        if let tenantID { call.kwargs[Self.tenantKey] = tenantID }
    }

    private func denial(to action: String, named subject: String, setting key: ConfigKey) -> Problem {
        let shown = String(String.UnicodeScalarView(subject.unicodeScalars.prefix(Self.maxShownCharacters)))
        return Problem(
            .forbidden,
            "\(client) may not \(action) \"\(shown)\"; an operator can change gateway.clients.\(client).\(key.name)"
        )
    }
}
