import CeleryWorker
import Testing

@testable import ChardGateway

@Suite struct ClientPolicyTests {
    private func send(
        _ call: TaskCall,
        as client: String,
        tenant: CeleryValue? = nil,
        beside: String = ""
    ) throws -> TaskCall {
        var call = call
        try AccessFixture.client(client, beside: beside).policy.authorize(&call, tenant: tenant)
        return call
    }

    private func status(_ call: TaskCall, as client: String, tenant: CeleryValue? = nil) throws -> Int {
        do { _ = try send(call, as: client, tenant: tenant) } catch let problem as Problem {
            return problem.kind.status
        }
        return 200
    }

    @Test func aClientWithoutPermissionsMayDoNothing() throws {
        let policy = try AccessFixture.client("").policy
        #expect(!policy.allows(task: "mail.send") && !policy.allows(process: "order") && !policy.allows(session: "1"))
    }

    @Test func patternsMatchWholeNames() throws {
        let policy = try AccessFixture.client("tasks: [ai.*, mail.send], processes: [order], sessions: ['shop:*']")
            .policy
        #expect(policy.allows(task: "ai.inference.echo") && policy.allows(task: "mail.send"))
        #expect(!policy.allows(task: "mail.send_all") && !policy.allows(task: "x.ai.y"))
        #expect(policy.allows(process: "order") && !policy.allows(process: "orders"))
        #expect(policy.allows(session: "shop:7") && !policy.allows(session: "shopping:7"))
    }

    @Test(arguments: ["celery.map", "celery.starmap", "chard.process.start", "chard.session.get", "chard.agent.put"])
    func noWildcardMatchesAnAdministrativeTask(task: String) throws {
        #expect(try status(TaskCall(task), as: "tasks: ['*', 'c*']") == 403)
    }

    @Test func anAdministrativeTaskCanBeNamed() throws {
        #expect(try status(TaskCall("chard.metric.add"), as: "tasks: [chard.metric.add]") == 200)
    }

    @Test func queuesAndHeadersMustBeListed() throws {
        let client = "tasks: [t], queues: [fast], headers: [locale]"
        #expect(try status(TaskCall("t", SendOptions(queue: "fast")), as: client) == 200)
        #expect(try status(TaskCall("t", SendOptions(queue: "slow")), as: client) == 403)
        for (queue, expected) in [("any", 200), ("fast.dead", 403), ("chard.waiting.fast", 403)] {
            #expect(try status(TaskCall("t", SendOptions(queue: queue)), as: "tasks: [t], queues: ['*']") == expected)
        }
        for (header, expected) in [
            ("locale", 200), ("task", 403), ("BCC", 403), ("tenant_id", 403), ("session_id", 403),
        ] {
            var call = TaskCall("t")
            call.options.headers[header] = "x"
            #expect(try status(call, as: client) == expected, "\(header)")
        }
    }

    @Test(arguments: ["tenant_id", "tenantID", "tenantId"])
    func aClientCannotNameAnotherTenant(name: String) throws {
        let client = "tasks: [t], tenant: 7"
        for other: CeleryValue in [8, "8", "07", 7.0, nil, [7], true] {
            #expect(try status(TaskCall("t", kwargs: [name: other]), as: client) == 403, "\(other)")
        }
        #expect(try send(TaskCall("t", kwargs: [name: "7"]), as: client).kwargs[name] == 7)
        #expect(try status(TaskCall("t", kwargs: [name: 7]), as: "tasks: [t]") == 403)
        #expect(try status(TaskCall("t"), as: client, tenant: 8) == 403)
    }

    @Test func tenantTasksGetTheTenantAndOthersOnlyTheHeader() throws {
        let client = "tasks: ['*'], tenant: 7"
        let beside = "tenant_tasks: [billing.*]"
        for task in ["data.processing.query", "billing.close"] {
            #expect(try send(TaskCall(task), as: client, beside: beside).kwargs == ["tenant_id": 7])
            #expect(throws: Problem.self) { try send(TaskCall(task, args: [8]), as: client, beside: beside) }
        }
        let echo = try send(TaskCall("echo"), as: client, beside: beside)
        #expect(echo.kwargs.isEmpty && echo.options.headers == ["tenant_id": 7])
        #expect(try status(TaskCall("data.processing.delete_tenant", args: [8]), as: "tasks: ['*']") == 403)
    }

    @Test func onlyAClientOfOneTenantMayNotSendPositionalArguments() throws {
        for (tenant, expected) in [(", tenant: 7", 403), (", tenant: acme", 403), (", tenant: '*'", 200), ("", 200)] {
            #expect(try status(TaskCall("t", args: [8]), as: "tasks: [t]" + tenant) == expected, "\(tenant)")
        }
    }

    @Test func aKnownTenantParameterNeverKeepsItsDefault() throws {
        for (client, expected): (String, CeleryMap) in [("tenant: 7", ["tenantId": 7]), ("tenant: '*'", [:])] {
            var call = TaskCall("t")
            let policy = try AccessFixture.client("tasks: [t], \(client)").policy
            try policy.authorize(&call, parameters: ["tenantId", "tenant_name"])
            #expect(call.kwargs == expected)
        }
    }

    @Test(arguments: ["agent_id", "agentID"])
    func aTenantReachesOnlyItsOwnAgents(name: String) throws {
        let client = "tasks: ['*'], tenant: 7, sessions: ['7:*'], headers: [\(name)]"
        for (id, expected): (CeleryValue, Int) in [("7:a", 200), (nil, 200), ("8:a", 403), (["8:a"], 422)] {
            #expect(try status(TaskCall("t", kwargs: [name: id]), as: client) == expected, "\(id)")
            var call = TaskCall("t")
            call.options.headers[name] = id
            #expect(try status(call, as: client) == expected, "\(id)")
        }
        var input = CeleryValue.map([name: "8:a"])
        let policy = try AccessFixture.client(client).policy
        #expect(throws: Problem.self) { try policy.authorize(input: &input) }
        #expect(try status(TaskCall("data.processing.query", kwargs: [name: "8:a"]), as: client) == 200)
        #expect(try status(TaskCall("t", kwargs: [name: "8:a"]), as: "tasks: [t]") == 200)
    }

    @Test func aClientOfAnyTenantNamesOne() throws {
        let client = "tasks: ['*'], tenant: '*'"
        #expect(try send(TaskCall("data.processing.query"), as: client, tenant: 9).kwargs == ["tenant_id": 9])
        #expect(try status(TaskCall("data.processing.query", args: [9]), as: client) == 200)
        #expect(try status(TaskCall("t", kwargs: ["tenant_id": 8]), as: client, tenant: 9) == 422)
    }

    @Test func aClientOfAnyTenantSetsTheHeaderHoweverItNamesTheTenant() throws {
        func header(_ kwargs: CeleryMap, tenant: CeleryValue? = nil) throws -> CeleryValue? {
            try send(TaskCall("t", kwargs: kwargs), as: "tasks: [t], tenant: '*'", tenant: tenant)
                .options.headers["tenant_id"]
        }
        #expect(try header(["tenant_id": 8]) == 8)
        #expect(try header(["tenantId": "acme"]) == "acme")
        #expect(try header([:], tenant: "acme") == "acme")
        #expect(try header(["tenant_id": 8], tenant: "8") == 8)
        let uuid = CeleryValue.uuid(String(repeating: "0", count: 32))
        #expect(try header(["tenant_id": uuid]) == "00000000-0000-0000-0000-000000000000")
        #expect(try header([:]) == .none)
        #expect(try header(["tenant_id": .null]) == .none)
        #expect(throws: Problem.self) { try header(["tenant_id": 8, "tenantID": 9]) }
        #expect(throws: Problem.self) { try header(["tenant_id": .null], tenant: 9) }
    }

    @Test func tasksReachOnlyTheClientsSessions() throws {
        let client = "tasks: ['*'], sessions: ['shop:*']"
        for (id, expected): (CeleryValue, Int) in [
            ("shop:1", 200), (nil, 200), ("bank:1", 403), (1, 403), (["a"], 422),
        ] {
            #expect(try status(TaskCall("t", kwargs: ["session_id": id]), as: client) == expected, "\(id)")
        }
        let args = [CeleryValue](repeating: nil, count: 8) + ["bank:1"]
        #expect(try status(TaskCall("ai.inference.chat", args: args), as: client) == 403)
    }

    @Test func theInputOfAProcessIsChecked() throws {
        let policy = try AccessFixture.client("tenant: acme").policy
        var own: CeleryValue = ["tenant_id": "acme"]
        var other: CeleryValue = ["tenant_id": "globex"]
        try policy.authorize(input: &own)
        #expect(throws: Problem.self) { try policy.authorize(input: &other) }
    }

    @Test(arguments: [
        ("clients: {'a}b': {}}", "not a valid client name"),
        ("clients: {a: {token: hunter2}}", "at least 20 characters"),
        ("clients: {a: {token: hunter2hunter2hunter2}, b: {token: hunter2hunter2hunter2}}", "also the token of a"),
        ("clients: {a: {subjects: [x]}}", "requires gateway.jwt"),
        ("jwt: {jwks_url: 'https://id.example/keys', issuer: i, audience: a}", "would reject every token"),
        ("clients: {a: {tasks: [celery.map]}}", "could run any task"),
        ("clients: {a: {tasks: [chard.session.*]}}", "exact names"),
        ("clients: {a: {headers: ['*']}}", "list exact names"),
        ("clients: {a: {headers: [callbacks]}}", "is reserved"),
        ("clients: {a: {headers: [X-Chard-Attempt]}}", "is reserved"),
        ("clients: {a: {rate: 5/d}}", "must be a rate"),
        ("clients: {a: {quota: 5/h}}", "number per day"),
        ("clients: {a: {burst: 5}}", "requires rate"),
        ("clients: {a: {in_flight_timeout: 5m}}", "requires max_in_flight"),
    ])
    func unsafeOrIneffectiveSettingsAreRejected(yaml: String, message: String) {
        let error = #expect(throws: ConfigurationError.self) { try AccessFixture.settings(yaml) }
        let text = error.map { "\($0)" } ?? ""
        #expect(text.contains(message) && !text.contains("hunter2"))
    }
}
