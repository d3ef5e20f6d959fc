import ChardAI

/// A small bank, for the tests and benchmarks of transactions.
@main
struct LedgerWorker {
    static func main() async {
        await ChardWorker.run { celery in
            celery.register(OpenAccounts.self)
            celery.register(Transfer.self)
            celery.register(Audit.self)
            celery.register(TimeTransfers.self)
            celery.register(TimeGets.self)
        }
    }
}

struct OpenAccounts: RunnableTask {
    static let name = "ledger.open"

    var tenant: Int
    var count: Int
    var balance: Int

    func run(_ context: TaskContext) async throws {
        try await context.tenant(tenant).transaction("open") { transaction -> Void in
            try await transaction.execute(
                "INSERT INTO accounts (id, balance) SELECT generate_series(1, \(count)), \(balance)"
            )
        }
    }
}

struct Transfer: RunnableTask {
    static let name = "ledger.transfer"

    var tenant: Int
    var reference: String
    var payer: Int
    var payee: Int
    var amount: Int
    /// Makes the task fail after its commit.
    var fails: Bool?

    /// Returns how many transfers the tenant has made.
    func run(_ context: TaskContext) async throws -> Int {
        let count = try await context.tenant(tenant).transaction("pay") { transaction in
            try await pay(in: transaction)
            let count = try await transaction.get(Int.self, key: "transfers") ?? 0
            try await transaction.put(count + 1, key: "transfers")
            return count + 1
        }
        if fails == true { throw ExceptionRecord.valueError("failed after transfer \(count)") }
        return count
    }

    /// Transfers in opposite directions can deadlock, on purpose.
    func pay(in transaction: Tenant.Transaction) async throws {
        try await transaction.execute("UPDATE accounts SET balance = balance - \(amount) WHERE id = \(payer)")
        try await transaction.execute("UPDATE accounts SET balance = balance + \(amount) WHERE id = \(payee)")
        try await transaction.execute(
            """
            INSERT INTO transfers (reference, payer, payee, amount)
            VALUES (\(reference), \(payer), \(payee), \(amount))
            """
        )
    }
}

/// Reads without a condition on the tenant.
struct Audit: RunnableTask {
    static let name = "ledger.audit"

    var tenant: Int

    struct Report: Codable {
        var tenants: [Int]
        var total: Int
    }

    func run(_ context: TaskContext) async throws -> Report {
        try await context.tenant(tenant).transaction { transaction in
            let tenants = try await transaction.query(
                "SELECT tenant_id FROM accounts UNION SELECT tenant_id FROM transfers",
                as: Int.self
            )
            let total = try await transaction.query("SELECT sum(balance) FROM accounts", as: Int.self)[0]
            return Report(tenants: tenants, total: total)
        }
    }
}
