import ChardAI

/// Returns named transactions a second.
struct TimeTransfers: RunnableTask {
    static let name = "ledger.time_transfers"

    var tenant: Int
    var accounts: Int
    var seconds: Double

    func run(_ context: TaskContext) async throws -> Double {
        try await rate(for: seconds) { number in
            // In rising order, so that no two deadlock.
            let payer = Int.random(in: 1..<accounts)
            let transfer = Transfer(tenant: tenant, reference: "timed", payer: payer, payee: payer + 1, amount: 1)
            try await context.tenant(tenant).transaction("pay \(number)") { try await transfer.pay(in: $0) }
        }
    }
}

/// Returns reads a second, of the rows with the keys `1` to `rows`.
struct TimeGets: RunnableTask {
    static let name = "ledger.time_gets"

    var tenant: Int
    var rows: Int
    var seconds: Double

    func run(_ context: TaskContext) async throws -> Double {
        try await rate(for: seconds) { _ in
            let key = "\(Int.random(in: 1...rows))"
            guard try await context.tenant(tenant).get([String: String].self, key: key) != nil else {
                throw ExceptionRecord.valueError("there is no row \(key)")
            }
        }
    }
}

private func rate(for seconds: Double, _ step: (Int) async throws -> Void) async throws -> Double {
    let start = ContinuousClock.now
    var count = 0
    while start.duration(to: .now) < .seconds(seconds) {
        try await step(count)
        count += 1
    }
    return Double(count) / (start.duration(to: .now) / .seconds(1))
}
